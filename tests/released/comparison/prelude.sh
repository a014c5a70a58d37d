#!/bin/sh
# The functions that the scripts' commands may use. `kv` and `kvd` are the programs of the version under test.

# start N [FLAG...]: starts the node nN at port 5100+N, with its data in nN/. Its timeouts suit a busy machine.
start() {
    n=$1
    shift
    kvd --port $((5100 + n)) --name "n$n" --data-dir "$HOME/n$n" --interface lo --election-ms 2000-3000 "$@" \
        >>"n$n.log" 2>&1 &
    echo $! >"n$n.pid"
}

# start_web: starts a cluster of one node with HTTP and FTP.
start_web() {
    start 1 --expect 1 --http 127.0.0.1:5180 --ftp 127.0.0.1:5121
    await_level kv
}

# await_level CLIENT: waits until the cluster serves, and has enabled all features of its version.
await_level() {
    "$1" wait --ready --timeout 60s && eventually has_level "$1"
}

has_level() {
    "$1" -o json status | python3 -c 'import json, sys
status = json.load(sys.stdin)
sys.exit(any(member.get("feature_level") != status.get("feature_level") for member in status["members"]))'
}

# timing_out COMMAND...: runs a write that is retried until its timeout. If that falls into an attempt, the exit code is
# 4 instead of 3, so both count as 3.
timing_out() {
    "$@"
    code=$?
    return $((code == 4 ? 3 : code))
}

# stop N: stops the node nN, and waits until it is gone.
stop() {
    pid=$(cat "n$1.pid")
    kill "$pid"
    while grep -qs '^State:.[^Z]' "/proc/$pid/status"; do sleep 0.05; done
}

# access_key NAME [FLAG...]: creates the access key that requests name with as=NAME.
access_key() {
    kv -o json key new "$@" >"$1.key"
}

# field NAME: prints a field of the JSON object on stdin.
field() {
    python3 -c 'import json, sys; print(json.load(sys.stdin)[sys.argv[1]])' "$1"
}

# filled BYTES LETTER: prints the letter that many times.
filled() {
    head -c "$1" /dev/zero | tr '\0' "$2"
}

# eventually COMMAND...: repeats the command until it succeeds. The step's timeout ends it otherwise.
eventually() {
    until "$@" >/dev/null 2>&1; do sleep 0.1; done
}

# await_counted: waits until the sizes of the buckets with rules are known.
await_counted() {
    eventually sh -c "! kv -o json bucket list | grep '\"counting\":true'"
}

# await_alert NAME COMMAND: repeats the command until the alert holds.
await_alert() {
    eventually sh -c "$2; kv alerts | grep -F '[$1]'"
}

# without_bytes: zeroes the sizes in JSON. Those of a backup include its records, with their revisions.
without_bytes() {
    sed 's/bytes":[0-9]*/bytes":0/g'
}
