#!/bin/bash
# Prints the licences of the third-party code in a build: `licences.sh ARGUMENTS OF CARGO TREE`, in the workspace.
#
# It needs only cargo, so that the Dockerfile's build stage can run it.
set -euo pipefail
shopt -s nullglob
export LC_ALL=C
declare -A numbers
texts=()

# Lists the licence files of a crate and of the code that it bundles.
# Tests, examples and tools are not linked. Code that is also offered under the GPL is used under its other licence.
licence_files() {
    find "$1" -regextype posix-extended \
        -type d -regex "$1/(.*/)?(tests?|examples|contrib|programs|resources)" -prune -o -type f -printf '%P\n' |
        grep -Ei '(^|/)((un)?licen[cs]e|copying|copyright|notice)[^/]*$|^licenses/' |
        grep -Ev '\.(rs|toml)$|GPL|^(rocksdb|zstd)/COPYING$' | sort
}

# Prints a reference to the text in a file. Equal texts share their number.
refer() {
    local sum
    sum=$(tr -d '[:space:]' <"$2" | sha256sum)
    if [ -z "${numbers[$sum]:-}" ]; then
        texts+=("$2")
        numbers[$sum]=${#texts[@]}
    fi
    echo "    $1: text ${numbers[$sum]}"
}

crates=$(cargo tree --locked --edges normal,no-proc-macro --prefix none --format '{p}|{l}|{r}' "$@" | sed '/^$/d; s/ (\*)$//' | sort -u)
cat <<END
Third-party software in Conclave

Each component is listed with its licence and its licence files, whose numbered texts follow the list.
Where a component offers a choice of licences, Conclave does not use it under the GPL.
Rust's standard library is under MIT OR Apache-2.0. SQLite is in the public domain.

END
while IFS='|' read -r crate licence repository; do
    if [[ $crate == *" (/"* ]]; then
        folder=${crate#*(}
        bundled=${folder%)}/assets/licences.txt
        if [ -f "$bundled" ]; then
            echo "npm packages and fonts of the console"
            refer licences.txt "$bundled"
        fi
        continue
    fi
    folders=("${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"${crate/ v/-}")
    folder=$(realpath "${folders[0]:?cargo has no sources of $crate}")
    echo "$crate: ${licence:-see its files}${repository:+, $repository}"
    if files=$(cd "$folder" && licence_files .); then
        while read -r file; do refer "$file" "$folder/$file"; done <<<"$files"
    else
        authors=$(sed -n 's/^authors = //p' "$folder/Cargo.toml.orig" | grep '^\[.*\]$' | tr -d '[]"' || true)
        echo "    The crate has no licence file, so the standard text of ${licence:?$crate has no licence} applies."
        echo "    Copyright: ${authors:-the authors of ${crate% *}}"
    fi
done <<<"$crates"

for index in "${!texts[@]}"; do
    printf '\n======== text %d ========\n\n' $((index + 1))
    cat "${texts[index]}"
done
