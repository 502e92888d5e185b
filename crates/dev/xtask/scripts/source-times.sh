#!/bin/bash
# Gives each source file the time at which the build cache first saw its content. Runs in the Dockerfile's build stage.
#
# Cargo compiles a crate again only if a file is newer than the cached result. Docker keeps the checkout's times, so
# without this script a second checkout would get crates that were compiled from the first one's sources.
set -euo pipefail
copies=target/sources
sources=(crates proto)
for path in .git/HEAD .git/refs/heads; do
    [ ! -e $path ] || sources+=("$path")
done

if [ ! -d $copies ]; then
    mkdir -p $copies
    exec cp --archive --parents "${sources[@]}" $copies
fi
find "${sources[@]}" -type f | while read -r file; do
    cmp --silent "$file" "$copies/$file" || install -D "$file" "$copies/$file"
    touch --reference "$copies/$file" "$file"
done
# A build script that watches a folder also reads the folder's own time, which shows that a file was deleted.
(cd $copies && find . -type f) | while read -r file; do
    [ -e "$file" ] || rm "$copies/$file"
done
find "${sources[@]}" -type d | while read -r folder; do
    mkdir -p "$copies/$folder"
    touch --reference "$copies/$folder" "$folder"
done
