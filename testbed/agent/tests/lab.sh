#!/bin/sh
# Creates machines for tests. Each is an sshd in its own network, mount, PID, UTS and IPC namespaces, with a private writable
# view of this machine's files, and its own address and host key.
#
#   lab.sh COUNT COMMAND...
#
# It runs COMMAND at 10.77.0.254, from where the machines are 10.77.0.11, 10.77.0.12, ..., and exits with its exit code. LAB
# is a directory with hosts.yaml (the inventory), key, other-key, known_hosts, and a directory `n<i>` for each machine.
# Creating the file `stop` there powers the machine off, and creating `start` powers it on again. A machine that reboots
# restarts automatically and keeps its files.
#
# The machines' files are in memory. If LAB_DISK is a directory, shakedown's data goes there instead, so that a block device
# counts what the servers write.
#
# If LAB_IMAGE is a directory that vagrant/make-box has filled for the key in its file `key`, the machines are virtual
# machines instead, emulated without hardware support. They have their own kernels and clocks, but are slow.
#
# Everything runs in namespaces whose init process is this script, so nothing is left however it exits.
set -eu

if [ "${LAB_STAGE:-}" = "" ]; then
    # Become the init process, whose exit kills all others.
    LAB_STAGE=lab exec unshare --mount --net --pid --fork --kill-child --mount-proc -- "$0" "$@"
fi

if [ "$LAB_STAGE" = host ]; then
    # In the machine's namespaces; its network interface has just been put here.
    lab=$1 name=$2 address=$3
    root=$lab/$name/root
    hostname "$name"
    ip link set lo up
    ip address add "$address/24" dev eth0
    ip link set eth0 up
    mount -t proc proc "$root/proc"
    mount --rbind /dev "$root/dev"
    mount --rbind /sys "$root/sys"
    mount -t tmpfs -o size=256m,mode=1777 tmpfs "$root/tmp"
    mount -t tmpfs -o size=64m,mode=755 tmpfs "$root/run"
    mkdir -p "$root/run/sshd"
    # After chroot there could be no user namespaces.
    cd "$root"
    pivot_root . mnt
    umount --lazy /mnt
    # They share this machine's clock, so none of them may set it.
    exec setpriv --bounding-set=-sys_time /usr/sbin/sshd -D -e -f /etc/ssh/lab.conf
fi

count=$1
shift
# This directory is unused on the host, and the mount is private to the lab.
lab=/mnt
mount -t tmpfs -o mode=755 tmpfs "$lab"
ip link set lo up
ip link add lab0 type bridge
ip address add 10.77.0.254/24 dev lab0
ip link set lab0 up
ssh-keygen -q -t ed25519 -N '' -C other -f "$lab/other-key"
: > "$lab/known_hosts"

start() {
    rm -f "$lab/n$1/start" "$lab/n$1/stop"
    if [ "${LAB_IMAGE:-}" = "" ]; then start_namespaces "$1"; else start_emulated "$1"; fi
    echo "$pid" > "$lab/n$1/pid"
    : > "$lab/n$1/on"
}

start_emulated() {
    accelerator=tcg,tb-size=64 processor=max,la57=off
    if grep -qwE 'vmx|svm' /proc/cpuinfo && [ -w /dev/kvm ]; then accelerator=kvm processor=host; fi
    ip link show "lab$1" > /dev/null 2>&1 || ip tuntap add "lab$1" mode tap
    ip link set "lab$1" master lab0 up
    qemu-system-x86_64 -M pc -accel "$accelerator" -cpu "$processor" -m 256 -nodefaults -no-user-config -display none \
        -serial "file:$lab/n$1/log" -kernel "$LAB_IMAGE/vmlinuz" -initrd "$LAB_IMAGE/initrd" \
        -append "console=ttyS0 quiet nokaslr mitigations=off random.trust_cpu=on panic=-1 addr=10.77.0.$((10 + $1))/24 host=n$1" \
        -drive "if=none,id=disk,format=raw,file=$lab/n$1/disk" -device virtio-blk-pci,drive=disk \
        -netdev "tap,id=net,ifname=lab$1,script=no,downscript=no" \
        -device "virtio-net-pci,netdev=net,mac=52:54:00:77:00:$((10 + $1)),romfile=" \
        -object rng-random,id=random,filename=/dev/urandom -device virtio-rng-pci,rng=random \
        < /dev/null >> "$lab/n$1/qemu" 2>&1 &
    pid=$!
}

start_namespaces() {
    name=n$1
    # The machine's processes cannot see those of the lab.
    LAB_STAGE=host unshare --mount --uts --ipc --net --pid --fork --kill-child -- \
        sh -c 'until ip link show eth0 > /dev/null 2>&1; do sleep 0.02; done; exec "$@"' \
        sh "$0" "$lab" "$name" "10.77.0.$((10 + $1))" < /dev/null >> "$lab/$name/log" 2>&1 &
    pid=$!
    # The machine's network is ready once its namespace differs from this one.
    while [ "$(readlink "/proc/$pid/ns/net")" = "$(readlink /proc/self/ns/net)" ]; do sleep 0.01; done
    # The previous boot's interface may still be being removed.
    ip link delete "lab$1" 2> /dev/null || :
    ip link add "lab$1" type veth peer name eth0 netns "$pid"
    ip link set "lab$1" master lab0 up
}

if [ "${LAB_IMAGE:-}" = "" ]; then
    user=root host_keys=strict
    ssh-keygen -q -t ed25519 -N '' -C lab -f "$lab/key"
else
    user=vagrant host_keys=accept-new
    install -m 600 "$LAB_IMAGE/key" "$lab/key"
fi
printf 'defaults: {user: %s, key: %s/key, known_hosts: %s/known_hosts, host_keys: %s%s}\nhosts:\n' \
    "$user" "$lab" "$lab" "$host_keys" "${LAB_DISK:+, dir: /srv/shakedown}" > "$lab/hosts.yaml"

for i in $(seq "$count"); do
    dir=$lab/n$i
    printf -- '- {host: 10.77.0.%s}\n' "$((10 + i))" >> "$lab/hosts.yaml"
    if [ "${LAB_IMAGE:-}" != "" ]; then
        mkdir "$dir"
        cp --sparse=always "$LAB_IMAGE/disk.raw" "$dir/disk"
        start "$i"
        continue
    fi
    mkdir -p "$dir/upper" "$dir/work" "$dir/root"
    mount -t overlay overlay -o "lowerdir=/,upperdir=$dir/upper,workdir=$dir/work" "$dir/root"
    root=$dir/root
    if [ "${LAB_DISK:-}" != "" ]; then
        mkdir -p "$LAB_DISK/n$i" "$root/srv"
        mount --bind "$LAB_DISK/n$i" "$root/srv"
    fi
    mkdir -p "$root/etc/ssh" "$root/root/.ssh" "$root/home/plain/.ssh"
    ssh-keygen -q -t ed25519 -N '' -C "n$i" -f "$root/etc/ssh/lab_key"
    cat > "$root/etc/ssh/lab.conf" <<EOF
Port 22
ListenAddress 0.0.0.0
HostKey /etc/ssh/lab_key
PermitRootLogin yes
PasswordAuthentication no
UsePAM no
UseDNS no
StrictModes no
AuthorizedKeysFile .ssh/authorized_keys
MaxSessions 20
MaxStartups 50
EOF
    # An unprivileged user without sudo rights.
    chroot "$root" sh -c 'id plain > /dev/null 2>&1 || useradd --no-create-home --home-dir /home/plain --shell /bin/sh plain; usermod -p "*" plain; usermod -p "*" root'
    for home in root home/plain; do
        rm -f "$root/$home/.bashrc" "$root/$home/.profile"
        cat "$lab/key.pub" > "$root/$home/.ssh/authorized_keys"
    done
    chroot "$root" chown -R plain /home/plain
    printf '10.77.0.%s %s\n' "$((10 + i))" "$(cut -d' ' -f1,2 "$root/etc/ssh/lab_key.pub")" >> "$lab/known_hosts"
    start "$i"
done

# Returns whether a process has exited or is a zombie.
has_ended() {
    state=$(cut -d' ' -f3 "/proc/$1/stat" 2> /dev/null || :)
    [ "$state" = "" ] || [ "$state" = Z ]
}

# Powers machines off and on while the command runs.
(
    while :; do
        for i in $(seq "$count"); do
            if [ -e "$lab/n$i/stop" ]; then
                rm "$lab/n$i/stop" "$lab/n$i/on"
                kill -9 "$(cat "$lab/n$i/pid")" 2> /dev/null || :
            fi
            if [ -e "$lab/n$i/start" ]; then start "$i"; fi
            if [ -e "$lab/n$i/on" ] && has_ended "$(cat "$lab/n$i/pid")"; then start "$i"; fi
        done
        sleep 0.05
    done
) &
switches=$!

for i in $(seq "$count"); do
    end=$(($(date +%s) + 120))
    # An emulated machine may take seconds to show its key.
    until [ "$(ssh-keyscan -T 15 -t ed25519 "10.77.0.$((10 + i))" 2> /dev/null | wc -l)" -ge 1 ]; do
        if [ "$(date +%s)" -gt "$end" ]; then
            echo "lab.sh: n$i does not answer:" >&2
            tail -n 5 "$lab/n$i"/log "$lab/n$i"/qemu >&2 2> /dev/null || :
            exit 90
        fi
        sleep 0.1
    done
done

code=0
LAB=$lab LAB_STAGE= "$@" || code=$?
kill "$switches" 2> /dev/null || :
exit "$code"
