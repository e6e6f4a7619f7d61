# Completes topicfs in fish. `topicfs __complete` prints one word on each line, and an empty line if file names fit too.
function __topicfs_complete
    set -l words
    for word in (commandline -opc)
        # A variable often holds the source.
        if set -l name (string replace -rf '^\$(\w+)$' '$1' -- $word)
            set word "$$name"
        end
        set -a words $word
    end
    set -l typed (commandline -ct)
    set -l word (string unescape -- $typed)
    for found in ($words[1] __complete $words[2..] "$word" 2>/dev/null)
        if test -n "$found"
            printf '%s\n' $found
        else
            __fish_complete_path $typed
        end
    end
end
complete -c topicfs -f -a '(__topicfs_complete)'
