# shellcheck shell=bash
# Installs prebuilt programs that Debian lacks. Scripts include this file in the root of the repository.

# Installs packages of conda-forge, each given as NAME=VERSION, and puts their programs on the PATH.
conda_forge() {
    local folder=$PWD/target/tools/conda-forge/${1/=/-}
    if [ ! -f "$folder/complete" ]; then
        if ! command -v micromamba >/dev/null; then
            echo "micromamba is missing. Install it, so that it can fetch $* from conda-forge." >&2
            return 1
        fi
        rm -rf "$folder"
        # Without their dependencies: the system has a C library and a C compiler.
        micromamba create --quiet --yes --no-deps --prefix "$folder" --override-channels --channel conda-forge "$@"
        touch "$folder/complete"
    fi
    PATH=$folder/bin:$PATH
}
