# shellcheck shell=bash
# Runs stages with time budgets. `.ci/run` and `.ci/long` include this file.
export CARGO_TERM_COLOR=never
# A test that lacks a tool or a right fails: see tests/support/src/skip.rs.
export FAIL_ON_SKIP=1
# `.ci/test-programs` installs programs here that Debian lacks.
export PATH=$PWD/target/programs:$PATH
mkdir -p target

# Ctrl-C does not reach the stages, because each has a process group of its own.
descendants() { for child in $(pgrep -P "$1"); do echo "$child"; descendants "$child"; done; }
stop() { { descendants $$; echo $!; } | xargs kill 2>/dev/null || true; exit 130; }

stage() {
    local budget=$1 name=$2
    shift 2
    echo "== $name (at most $budget s)"
    local start=$SECONDS
    timeout --kill-after=10 "$budget" nice -n "${niceness:-0}" "$@" &
    trap stop INT TERM HUP
    if ! wait $!; then
        echo "== $name FAILED after $((SECONDS - start)) s"
        exit 1
    fi
    echo "== $name took $((SECONDS - start)) s"
}

# Runs these functions at the same time. Each stops at its first failure, and has a log of its own.
together() {
    local group pid log pids=() logs=() status=0
    for group in "$@"; do
        ("$group" 2>&1 | tee "target/$group.log") &
        pids+=($!)
        logs+=("target/$group.log")
    done
    for pid in "${pids[@]}"; do wait "$pid" || status=1; done
    # Repeats the end of each failed log, because the other groups' output hides the failure.
    for log in "${logs[@]}"; do
        if grep -q '^== .* FAILED' "$log"; then
            echo "== the end of $log"
            tail -n 80 "$log"
        fi
    done
    # Some tools print bytes that are not text.
    grep -ahE '^== .* (took|FAILED)' "${logs[@]}" | awk '!seen[$0]++' || true
    echo "== all stages of ${*} have ended after $SECONDS s"
    return $status
}

# Installs a package of Debian, unless its program is there already.
debian() {
    local program=$1 package=$2
    command -v "$program" >/dev/null && return
    apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$package" >/dev/null
}
export -f debian
