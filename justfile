# The commands that people type. `just` alone lists them.

[private]
default:
    @just --list --unsorted

# Check the specification exhaustively (`--all` takes more slices, `--deep` also the deep slices)
check *SLICES:
    cargo run --release -p quorate-model -- check {{SLICES}}

# Walk through a slice or a mutant's counterexample in a browser
explore *ARGUMENTS:
    cargo run --release -p quorate-model -- explore {{ARGUMENTS}}

# Watch clusters, break their rules and audit the claims in a browser
lab *ARGUMENTS:
    cargo run --release -p quorate-model -- lab {{ARGUMENTS}}

# All tests, also those in a browser (`just claims` checks all slices but the deep slices)
test:
    cargo test --workspace

# Format, and the lints with warnings denied
lint:
    cargo fmt --all
    cargo clippy --workspace --all-targets --all-features -- -D warnings

# What CI runs
ci:
    bash .ci/run

# Break the guards one by one and see the claims fail
[group('the protocol')]
mutants *NAMES:
    cargo run --release -p quorate-model -- mutants {{NAMES}}

# Plant bugs in the code of the specification, and see each one caught (`just planted --help`)
[group('the protocol')]
planted *ARGUMENTS:
    model/planted/run {{ARGUMENTS}}

recorders := "cargo test --workspace --test spec --test actors --test runs --test repository --test mutants"

# Rewrite counts, results and traces, but accept no new verdict (`--deep` adds the deep slices; names choose checks)
[group('the protocol')]
record *ARGUMENTS: record-actors
    {{recorders}} --no-run
    "${CARGO_TARGET_DIR:-target}/debug/quorate-model" record {{ARGUMENTS}}
    {{recorders}} -- --ignored record_the_tours
    QUORATE_BLESS=1 cargo test --workspace --test mutants
    QUORATE_BLESS=1 {{recorders}} -- clocks_beyond_the_drift_bound
    QUORATE_BLESS=1 {{recorders}} -- traces:: diagram::
    QUORATE_RECORD=1 cargo test --workspace --bin quorate the_manual_lists_the_commands

# Rewrite only the actor model's default results, and the pages that quote them
[group('the protocol')]
record-actors:
    results=$(cargo run -p quorate-actors -- --json) \
        || { echo "Nothing is recorded. To see why, run: cargo run -p quorate-actors" >&2; exit 1; }; \
        printf '%s\n' "$results" > model/actors.json
    QUORATE_BLESS=1 cargo test --workspace --test model actor_records::
    "${CARGO_TARGET_DIR:-target}/debug/quorate-model" claims --page

# Run all checks against their pinned counts, and write CLAIMS.md and model/results.json
[group('the protocol')]
claims:
    cargo run --release -p quorate-model -- claims

# The mathematics: dangerous splits, election timeouts, commit latency (`just math quorum`)
[group('the protocol')]
math *ARGUMENTS:
    cargo run --release -p quorate-model -- math {{ARGUMENTS}}

# The stages that are too slow for `ci` (`just long planted` runs one)
[group('more tests')]
long *STAGES:
    .ci/long {{STAGES}}

# The tests of nodes, random runs and pages, many times in a row: none may depend on the machine's speed
[group('more tests')]
repeat TIMES="50":
    for run in $(seq {{TIMES}}); do cargo test -p quorate -p quorate-unit-tests -p quorate-stores -p quorate-system-tests -p quorate-random-runs -p quorate-tests --tests || exit; done

# Try the interleavings of the threads of a node (`cargo test` does it too)
[group('more tests')]
loom *ARGUMENTS:
    cargo test -p quorate-sync --test loom -- {{ARGUMENTS}}

# Whole nodes in a simulated world: so many times as many runs as in the tests
[group('more tests')]
simulate SCALE="10":
    QUORATE_SCALE={{SCALE}} cargo test --release -p quorate-unit-tests sim:: -- --nocapture

# Test real nodes under kills, power cuts, broken links and bad disks (two minutes, as root)
[group('more tests')]
campaign *ARGUMENTS:
    cargo build -p quorate-server -p quorate-campaign --locked
    target/debug/campaign {{ARGUMENTS}}

# Hostile bytes for a minute each: from the network, and on the disk
[group('more tests')]
fuzz:
    .ci/fuzz

# Undefined behaviour in what reads bytes and in what threads share (nightly, with miri): some minutes
[group('more tests')]
miri:
    MIRIFLAGS=-Zmiri-many-seeds=0..16 cargo +nightly miri test -p quorate-sync --lib --target-dir target/miri
    QUICKCHECK_TESTS=3 PROPTEST_CASES=3 MIRIFLAGS=-Zmiri-disable-isolation cargo +nightly miri test -p quorate --lib --target-dir target/miri -- codec disk::format:: durable_marker:: record:: envelope letter laws:: tcp::frame

# Most benchmarks of docs/reference/measurements.md, and those of the log and the transport, one after the other
[group('benchmarks')]
measure: (bench "--seconds" "1") (bench "--scrub") failover catch-up far commands compare peers
    cargo bench -p quorate-spec --bench round
    cargo run --release -p quorate-bench --bin append
    cargo run --release -p quorate-bench --bin transport

# Three nodes on this machine's disk and loopback: rates, latencies, costs (half a minute)
[group('benchmarks')]
bench *ARGUMENTS:
    cargo run --release -p quorate-bench --bin bench -- {{ARGUMENTS}}

# How long the next write takes after a killed leader, beside etcd if it is there (ten minutes)
[group('benchmarks')]
failover *ARGUMENTS:
    cargo bench -p quorate-server --bench failover --locked -- {{ARGUMENTS}}

# A new node catches up by 256 MiB under 5,000 writes a second (two minutes, 2 GiB of disk)
[group('benchmarks')]
catch-up *ARGUMENTS:
    cargo run --release -p quorate-bench --bin catch_up -- {{ARGUMENTS}}

# A node with a durable state machine restarts with 256 MiB and with 8 GiB (five minutes, 16 GiB of disk)
[group('benchmarks')]
restart *ARGUMENTS:
    cargo run --release -p quorate-bench --bin restart -- {{ARGUMENTS}}

# A snapshot moves over a link with a round trip of 100 ms (half a minute)
[group('benchmarks')]
far *ARGUMENTS:
    cargo run --release -p quorate-bench --bin far -- {{ARGUMENTS}}

# Each command of the key-value server beside Valkey 9, on a small and a large input (three minutes; names choose rows)
[group('benchmarks')]
commands *ARGUMENTS:
    cargo bench -p quorate-server --bench commands --locked -- {{ARGUMENTS}}

# How long other clients wait during each command, with 1,000,000 keys and fields
[group('benchmarks')]
waits *ARGUMENTS:
    cargo bench -p quorate-server --bench waits --locked -- {{ARGUMENTS}}

# The key-value server, etcd and Valkey in one run, by turns (four minutes; needs Valkey or Redis, and takes etcd if it is there)
[group('benchmarks')]
compare *ARGUMENTS:
    cargo bench -p quorate-server --bench compare -- {{ARGUMENTS}}

# Quorate and openraft in one run, by turns (three minutes; see bench/openraft/README.md)
[group('benchmarks')]
peers *ARGUMENTS:
    cargo run --release --locked --manifest-path bench/openraft/Cargo.toml -- {{ARGUMENTS}}

# How the search uses threads, memory and processes (40 minutes; `just search replication` takes ten)
[group('benchmarks')]
search *ARGUMENTS:
    cargo bench -p quorate-model --features distributed --bench search --locked -- {{ARGUMENTS}}

# Write the lab as static files for any web host (needs `rustup target add wasm32-wasip1`)
[group('pages and pictures')]
site FOLDER="target/site":
    cargo run --release -p quorate-model -- lab --site {{FOLDER}}

# Record the lab, and take the pictures of the Explorers anew
[group('pages and pictures')]
pictures:
    cargo test -p quorate-tests --test lab -- --ignored recording
    cargo test -p quorate-tests --test browser -- --ignored screenshots

# Write the figures of docs/internals/math.md anew
[group('pages and pictures')]
figures:
    cargo run --release -p quorate-model -- math plots --out docs/math
