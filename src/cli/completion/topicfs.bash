# Completes topicfs in bash. `topicfs __complete` prints one word on each line, and an empty line if file names fit too.
_topicfs() {
    local line=${COMP_LINE:0:COMP_POINT} words=() word='' quote='' begun='' letter index
    # COMP_WORDS is split at : = and @, which would take kafka://host:9092 apart. So the line is split here, without running any of it.
    for ((index = 0; index < ${#line}; index++)); do
        letter=${line:index:1}
        if [[ $letter == "$quote" ]]; then
            quote=''
        elif [[ $letter == \\ && $quote != \' ]]; then
            index=$((index + 1)) word+=${line:index:1} begun=yes
        elif [[ -z $quote && $letter == [\'\"] ]]; then
            quote=$letter begun=yes
        elif [[ -z $quote && $letter == [[:space:]] ]]; then
            # A variable often holds the source.
            if [[ $word =~ ^\$\{?([[:alpha:]_][[:alnum:]_]*)\}?$ ]]; then word=${!BASH_REMATCH[1]-}; fi
            [[ -z $begun ]] || words+=("$word")
            word='' begun=''
        else
            word+=$letter begun=yes
        fi
    done

    # Bash replaces only the part after the last : or =, and keeps an @ in that part.
    local kept='' found
    [[ -n $quote ]] || kept=${word%"${word##*["${COMP_WORDBREAKS//[^:=@]/}"]}"} kept=${kept%@}
    COMPREPLY=()
    while IFS= read -r found; do
        if [[ -z $found ]]; then
            compopt -o default 2>/dev/null
            continue
        fi
        [[ $found != *[/=] ]] || compopt -o nospace 2>/dev/null
        found=${found#"$kept"}
        # The names of groups and files come from others, and must stay text on the command line.
        if [[ $found == *[^[:alnum:]@%+=:,./_-]* ]]; then
            [[ -z $quote ]] || continue
            printf -v found %q "$found"
        fi
        COMPREPLY+=("$found")
    done < <("${words[0]/#\~/$HOME}" __complete "${words[@]:1}" "$word" 2>/dev/null)
}
complete -F _topicfs topicfs
