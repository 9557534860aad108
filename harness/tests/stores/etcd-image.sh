#!/bin/sh
# Builds an image of the installed etcd in the current directory: `rootfs`, the OCI layout `etcd`, and `compose.yaml` for
# three servers. Its entry point logs how it was started, and its data is in a volume.
set -eu
etcd=$(command -v etcd)
mkdir -p rootfs/bin rootfs/etc rootfs/opt/db rootfs/var/db
cp "$etcd" rootfs/opt/db/server
cp "$(command -v busybox)" rootfs/bin/
for library in $(ldd "$etcd" rootfs/bin/busybox 2> /dev/null | grep -o '/[^ ]* ('  | cut -d' ' -f1); do
    cp -L --parents "$library" rootfs
done
for name in sh id cat sleep; do ln -s /bin/busybox "rootfs/bin/$name"; done
echo 'db:x:999:998::/var/db:/bin/sh' > rootfs/etc/passwd
echo seed > rootfs/var/db/seed
echo 'not removed' > rootfs/removed
cat > rootfs/opt/db/enter <<'END'
#!/bin/sh
echo "$HOSTNAME" >> /starts
echo "as $(id -u):$(id -g) in $PWD with" $(cat /var/db/seed /removed /etc/db.conf /starts 2> /dev/null)
echo changed > /etc/db.conf
exec server "$@"
END
chmod +x rootfs/opt/db/enter
umoci init --layout etcd
umoci new --image etcd:1
umoci insert --rootless --image etcd:1 rootfs /
umoci insert --rootless --image etcd:1 --whiteout /removed
umoci config --image etcd:1 --config.entrypoint ./enter --config.workingdir /opt/db --config.user db \
    --config.volume /var/db --config.env PATH=/opt/db:/bin --config.env ETCD_DATA_DIR=/var/db

echo mounted > db.conf
echo services: > compose.yaml
for name in a b c; do
    cat >> compose.yaml <<END
  db-$name:
    image: ./etcd
    volumes: [./db.conf:/etc/db.conf]
    environment:
      ETCD_NAME: db-$name
      ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
      ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
      ETCD_ADVERTISE_CLIENT_URLS: http://db-$name:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://db-$name:2380
      ETCD_INITIAL_CLUSTER: db-a=http://db-a:2380,db-b=http://db-b:2380,db-c=http://db-c:2380
END
done
