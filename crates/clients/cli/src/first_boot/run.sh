#!/bin/sh
# Installs rusty-kv and joins the cluster. Every step may be repeated, after a failure or a power cut.
set -eu
dir=/var/lib/rusty-kv-first-boot
sources=/etc/apt/sources.list.d/rusty-kv.sources
clock_wait_s=120
lock_wait_s=300
rejected=5
export DEBIAN_FRONTEND=noninteractive

apt_install() {
    apt-get install --yes --no-remove -o DPkg::Lock::Timeout=$lock_wait_s -o DPkg::Options::=--force-confold "$@"
}

# A board has no battery clock, and apt refuses signatures and certificates from the future.
waited_s=0
until [ "$(timedatectl show --value --property NTPSynchronized)" = yes ]; do
    if [ $waited_s -eq 0 ]; then echo "waiting for the clock to be synchronized"; fi
    if [ $waited_s -ge $clock_wait_s ]; then
        echo "the clock is not synchronized after $clock_wait_s s; trying anyway at $(date --utc)"
        break
    fi
    sleep 2
    waited_s=$((waited_s + 2))
done

# Finishes an interrupted installation. If this fails, apt repairs the packages or says why it cannot.
dpkg --force-confold --configure --pending || true
if [ "$(dpkg-query --show --showformat '${db:Status-Status}' rusty-kv 2>/dev/null)" != installed ]; then
    if [ -e $dir/key-url ]; then
        rm -f $dir/key
        /usr/lib/apt/apt-helper -o APT::Sandbox::User=root download-file "$(cat $dir/key-url)" $dir/key
        install -D --mode 644 $dir/key /etc/apt/keyrings/rusty-kv.asc
    fi
    install -D --mode 644 $dir/sources $sources
    # Neither file is written again once the package is installed.
    sync /etc/apt/keyrings/rusty-kv.asc $sources
    # Only this source, so that another one that is down does not matter.
    apt-get update --error-on=any -o APT::Get::List-Cleanup=0 -o Dir::Etc::sourceparts=- \
        -o Dir::Etc::sourcelist=$sources
    # apt repairs dependencies only if no package is named.
    apt_install --fix-broken
    # The recommended keepalived comes from Debian, whose lists on a flashed card are outdated. The board joins without it
    # if those servers are out of reach.
    apt-get update || true
    apt_install rusty-kv || apt_install --no-install-recommends rusty-kv
fi
# The board can join without this unit.
systemctl enable --now rusty-kv-reconnect.service || true
systemctl start rusty-kv.service

if [ -e $dir/addr ]; then set -- "--addr=$(cat $dir/addr)"; fi
code=0
rusty-kv cluster join "$@" - <$dir/token || code=$?
case $code in
0) ;;
"$rejected")
    echo "the cluster has refused this board, so it will not try again. Flash the card again with a new user-data," \
        "or run here what 'sudo rusty-kv token new' prints on a member"
    ;;
*) exit 1 ;;
esac
rm -f $dir/token /var/lib/cloud/scripts/per-boot/rusty-kv-first-boot
exit $code
