#!/bin/sh
# cloud-init runs this at every boot, until the service has finished and deleted it.
# cloud-init writes its files only once, so they must survive a power cut from here on.
sync
exec systemctl start --no-block rusty-kv-first-boot.service
