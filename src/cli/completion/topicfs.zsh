#compdef topicfs
# Completes topicfs in zsh. `topicfs __complete` prints one word on each line, and an empty line if file names fit too.
_topicfs() {
    local -a found before
    local line word name has_files result=1
    for word in "${(@Q)words[2,CURRENT-1]}"; do
        # A variable often holds the source.
        name=${word//[\$\{\}]/}
        [[ $word == \$* && -n $name && $name != *[^[:alnum:]_]* ]] && word=${(P)name}
        before+=("$word")
    done
    ${(Q)words[1]} __complete "${before[@]}" "${(Q)PREFIX}" 2>/dev/null | while IFS= read -r line; do
        if [[ -n $line ]]; then found+=("$line"); else has_files=yes; fi
    done
    compadd -S '' -- ${(M)found:#*[/=]} && result=0
    compadd -- ${found:#*[/=]} && result=0
    [[ -n $has_files ]] && _files && result=0
    return result
}
if [[ $funcstack[1] == _topicfs ]]; then _topicfs "$@"; else compdef _topicfs topicfs; fi
