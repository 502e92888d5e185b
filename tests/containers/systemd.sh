#!/bin/bash
# Runs a command on a machine whose first process is systemd: `engine.sh systemd.sh COMMAND...`.
#
# The machine is a set of namespaces, in which the root file system is read-only, and /etc and /usr are overlays.
# It has the files of the Debian package with the program $CONCLAVE_BIN, no other service, and the engine as its Docker.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
state=/var/lib/machine

replace_folders() {
    for folder in etc usr; do
        mkdir -p $state/$folder/{upper,work}
        mount -t overlay none -o lowerdir=/$folder,upperdir=$state/$folder/upper,workdir=$state/$folder/work /$folder
    done
    for folder in /{etc,usr/lib}/systemd/system /var/log; do mount -t tmpfs -o mode=755 none "$folder"; done
    mkdir -p $state/dev/{pts,shm}
    cp -a /dev/{null,zero,full,random,urandom,tty,ptmx,fd,stdin,stdout,stderr} $state/dev
    mount --bind $state/dev /dev
}

install_package() {
    local package=$here/../../deploy/package
    for program in conclave conclave-tables; do
        touch /usr/bin/$program
        mount --bind "$(dirname "$CONCLAVE_BIN")/$program" /usr/bin/$program
    done
    # A quick build has libraries in root's home.
    mkdir $state/libraries
    ldd "$CONCLAVE_BIN" | awk '$3 ~ /^\// && $3 !~ /^\/(lib|usr)/ {print $3}' | xargs -r cp -t $state/libraries
    install -m 644 "$package"/conclave-*.service /usr/lib/systemd/system
    install -D -m 644 "$package/conclave.toml" /etc/conclave/conclave.toml
    sh "$package/postinst" configure
}

configure() {
    for target in sysinit basic multi-user; do
        printf '[Unit]\nDefaultDependencies=no\n' >/usr/lib/systemd/system/$target.target
    done
    printf '[Service]\nStandardOutput=append:/var/log/%%N\nEnvironment=LD_LIBRARY_PATH=%s\n' $state/libraries |
        install -D -m 644 /dev/stdin /usr/lib/systemd/system/service.d/test.conf
    groupadd --force docker
    groupmod --non-unique --gid 4242 docker
    ln -s engine.sock /run/docker.sock
}

boot() {
    replace_folders
    install_package
    configure
    for folder in /tmp /var/tmp; do mount -t tmpfs none $folder; done
    mount --bind /proc/sys /proc/sys
    for folder in / /sys /proc/sys; do mount -o remount,bind,ro $folder; done
    mount -t tmpfs none /sys/fs
    mkdir /sys/fs/cgroup
    mount -t cgroup2 none /sys/fs/cgroup
    exec env -i container=test SYSTEMD_UNIT_PATH=/etc/systemd/system:/usr/lib/systemd/system \
        SYSTEMD_GENERATOR_PATH=/dev/null SYSTEMD_ENVIRONMENT_GENERATOR_PATH=/dev/null \
        setpriv --bounding-set=-sys_boot,-sys_module,-sys_rawio,-sys_time /usr/lib/systemd/systemd --unit=multi-user.target
}

shut_down() {
    kill -KILL $! || true
    wait $! 2>/dev/null || true
    while grep -q 'populated 1' $state/cgroups/"$group"/cgroup.events; do sleep 0.02; done
    find $state/cgroups/"$group" -depth -type d -delete
}

if [ $$ = 1 ]; then boot; fi
if [ "${DOCKER_HOST:-}" != unix:///run/engine.sock ]; then
    echo "run this script in engine.sh" >&2
    exit 1
fi

# systemd gets a new cgroup below the caller's.
mkdir -p $state/cgroups
unshare --cgroup mount -t cgroup2 none $state/cgroups
group=$(basename "$(mktemp -d $state/cgroups/conclave-test-XXXXXX)")
chmod 755 $state/cgroups/"$group"
trap shut_down EXIT
trap 'exit 143' TERM INT
(
    echo 0 >$state/cgroups/"$group"/cgroup.procs
    exec unshare --cgroup --ipc --mount --pid --uts --fork --kill-child --mount-proc bash "$0"
) </dev/null &
until [ -S /run/systemd/private ]; do
    kill -0 $!
    sleep 0.02
done
nsenter --mount=/proc/$!/ns/mnt --pid=/proc/$!/ns/pid_for_children env -i PATH=/usr/sbin:/usr/bin HOME=/tmp "$@"
