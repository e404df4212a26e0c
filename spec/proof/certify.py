"""Finds new certificates for the proof with the solver cvc5.

    certify.py OBLIGATIONS CERTIFICATES

OBLIGATIONS is the folder that the example `obligations` of quorate-proof writes. Their new
certificates replace the old ones in CERTIFICATES. Nothing here is trusted: the tests check each
certificate against the page.
"""

import pathlib
import re
import sys
import time

import cvc5

# Each way to choose instances, with its time limit in milliseconds. The first is the fastest.
WAYS = [
    {"tlimit-per": "5000"},
    {"tlimit-per": "5000", "enum-inst": "true"},
    {"tlimit-per": "5000", "trigger-sel": "max"},
    {"tlimit-per": "5000", "enum-inst": "true", "e-matching": "false"},
    {"tlimit-per": "60000", "full-saturate-quant": "true"},
]
# Without these, the instances would be of other formulas than ours.
AS_WRITTEN = {
    "miniscope-quant": "off",
    "var-elim-quant": "false",
    "var-ineq-elim-quant": "false",
    "prenex-quant": "none",
    "cond-var-split-quant": "off",
    "ite-lift-quant": "none",
    "elim-taut-quant": "false",
    "dt-var-exp-quant": "false",
    "produce-proofs": "true",
    "dag-thresh": "0",
}


def parse(text):
    """The S-expressions of a text as nested lists."""
    stack = [[]]
    for word in re.findall(r"\(|\)|[^\s()]+", text):
        if word == "(":
            stack.append([])
        elif word == ")":
            done = stack.pop()
            stack[-1].append(done)
        else:
            stack[-1].append(word)
    return stack[0]


def show(term):
    return term if isinstance(term, str) else "(" + " ".join(map(show, term)) + ")"


def instances(text, way):
    """The instances that contradict each other, as lines of a certificate. None without a proof."""
    solver = cvc5.Solver(cvc5.TermManager())
    for option, value in {**AS_WRITTEN, **way}.items():
        solver.setOption(option, value)
    parser = cvc5.InputParser(solver)
    symbols = parser.getSymbolManager()
    parser.setStringInput(cvc5.InputLanguage.SMT_LIB_2_6, text, "obligation")
    answer = ""
    while not (command := parser.nextCommand()).isNull():
        answer += str(command.invoke(solver, symbols))
    if answer.strip() != "unsat":
        return None
    names = dict(re.findall(r"^; (\d+) (\S+)$", text, re.M))
    used = solver.getInstantiations()
    used = used.decode() if isinstance(used, bytes) else used
    lines = []
    for _, variables, *values in parse(used):
        positions = [name[0] for name in variables[1]]
        clause = positions[0][1:].split("_")[0]
        width = len(re.search(rf"; {clause} \S+\n\(assert \(forall \((.*?)\)\) ", text).group(1).split(")("))
        for row in values:
            at = dict(zip(positions, map(show, row)))
            terms = [at[f"V{clause}_{i}"] for i in range(width)]
            lines.append("  " + " ".join([names[clause], *terms]))
    return sorted(set(lines))


def main():
    folder, target = map(pathlib.Path, sys.argv[1:])
    files, began, unproved = sorted(folder.glob("*.smt2")), time.time(), []
    known = dict(re.findall(r"^(\S+)\n((?:  .*\n)*)", target.read_text(), re.M))
    for file in files:
        name, text = file.stem.split(".", 1)[1], file.read_text()
        found = next((f for f in (instances(text, way) for way in WAYS) if f is not None), None)
        if found is None:
            unproved.append(name)
            print("no proof:", name, flush=True)
        else:
            known[name] = "".join(f"{line}\n" for line in found)
    target.write_text("".join(f"{name}\n{lines}" for name, lines in known.items()))
    proved = len(files) - len(unproved)
    print(f"{proved} of {len(files)} obligations proved in {time.time() - began:.0f} s")
    sys.exit(bool(unproved))


main()
