"""Checks the manifests of the crates that can be published.

Usage: manifests.py check           No outside crate is pinned, and each package is complete.
       manifests.py bounds FOLDER   The lock file in FOLDER has each direct dependency at its lower bound.
       manifests.py published       Prints the folders of these crates, as a list for Cargo.toml.
"""

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Json = dict[str, Any]


def metadata(folder: str, *options: str) -> Json:
    command = ["cargo", "metadata", "--quiet", "--format-version=1", *options]
    found: Json = json.loads(subprocess.check_output(command, cwd=folder))
    return found


def published() -> list[Json]:
    return [it for it in metadata(".", "--no-deps")["packages"] if it["publish"] != []]


def folder_of(package: Json) -> Path:
    return Path(package["manifest_path"]).parent


def faults_of(package: Json) -> Iterator[str]:
    for dependency in package["dependencies"]:
        name, requirement = dependency["name"], dependency["req"]
        if "path" not in dependency:
            if not re.fullmatch(r"\^\d+\.\d+\.\d+", requirement):
                yield f'requires {name} "{requirement}". Write a lower bound alone, such as "1.2.3".'
        elif dependency["kind"] != "dev" and requirement[1:] != package["version"]:
            yield f'requires {name} "{requirement}". Write the present version, {package["version"]}.'
    for field in ("description", "license", "readme", "keywords", "categories", "rust_version"):
        if not package[field]:
            yield f"has no {field}. Add it to the manifest."
    for licence in ("LICENSE-MIT", "LICENSE-APACHE"):
        if not (folder_of(package) / licence).is_file():
            yield f"has no {licence}. Add a link to that file."


def unreached_bounds(folder: str) -> Iterator[str]:
    """Cargo silently takes a later version if a bound is yanked or does not exist."""
    host = subprocess.check_output(["rustc", "--print", "host-tuple"], text=True).strip()
    graph = metadata(folder, "--locked", "--all-features", f"--filter-platform={host}")
    packages = {it["id"]: it for it in graph["packages"]}
    for node in graph["resolve"]["nodes"]:
        if node["id"] not in graph["workspace_members"]:
            continue
        package = packages[node["id"]]
        used = {packages[it]["name"]: packages[it]["version"] for it in node["dependencies"]}
        for dependency in package["dependencies"]:
            name, bound = dependency["name"], dependency["req"][1:]
            if "path" not in dependency and used.get(name, "").split("+")[0] != bound:
                yield f"{package['name']} allows {name} {bound}, but gets {used.get(name)}. Raise the bound."


def main() -> None:
    match sys.argv[1:]:
        case ["check"]:
            faults = sorted({f"{it['name']} {fault}" for it in published() for fault in faults_of(it)})
        case ["bounds", folder]:
            faults = list(unreached_bounds(folder))
        case ["published"]:
            print(json.dumps([str(folder_of(it).relative_to(Path.cwd())) for it in published()]))
            return
        case _:
            sys.exit(__doc__)
    if faults:
        sys.exit("\n".join(faults))


if __name__ == "__main__":
    main()
