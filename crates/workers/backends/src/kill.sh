# shellcheck shell=sh
# Kills the processes whose environment has $1, and all others in their sessions.
# Uses only built-in commands: the image may have no others, and the container may be unable to fork.

# Sets `session`. Fails for a process that has ended.
look_at() {
    read -r stat <"$1/stat" || return 1
    stat=${stat##*) }
    session=${stat#* * * }
    session=${session%% *}
    [ "${stat%% *}" != Z ] && [ "$session" -gt 1 ]
}

is_marked() {
    while read -r text || [ -n "$text" ]; do
        case $text in *"$2"*) return 0 ;; esac
        text=
    done <"$1/environ"
    return 1
}

exec 2>/dev/null
sessions=' '
found=yes
while [ -n "$found" ]; do
    found=
    for process in /proc/[0-9]*; do
        look_at "$process" || continue
        case $sessions in
        *" $session "*) ;;
        *) if is_marked "$process" "$1"; then sessions="$sessions$session "; else continue; fi ;;
        esac
        # A shell would go on to its next command if its child died first.
        kill -s STOP "$session"
        if kill -s STOP "${process#/proc/}"; then found="$found ${process#/proc/}"; fi
    done
    # shellcheck disable=SC2086 # A list of numbers.
    kill -s KILL $found || true
done
