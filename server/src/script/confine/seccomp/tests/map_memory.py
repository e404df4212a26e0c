"""Maps three kinds of memory, before and after it sets a seccomp filter.

Each argument is an instruction of that filter: CODE,JT,JF,K.
"""

import ctypes
import errno
import mmap
import os
import struct
import sys

PR_SET_SECCOMP = 22
PR_SET_NO_NEW_PRIVS = 38
SECCOMP_MODE_FILTER = 2

libc = ctypes.CDLL(None, use_errno=True)
libc.mmap.argtypes = [ctypes.c_long] * 6
libc.mmap.restype = ctypes.c_long
libc.prctl.argtypes = [ctypes.c_int] + [ctypes.c_ulong] * 4


def attempt(protection, flags, file):
    address = libc.mmap(0, mmap.PAGESIZE, protection, mmap.MAP_PRIVATE | flags, file, 0)
    return errno.errorcode[ctypes.get_errno()] if address == -1 else "done"


def report(moment, open_file):
    data = attempt(mmap.PROT_READ | mmap.PROT_WRITE, mmap.MAP_ANONYMOUS, -1)
    program = attempt(mmap.PROT_READ | mmap.PROT_EXEC, mmap.MAP_ANONYMOUS, -1)
    file = attempt(mmap.PROT_READ, 0, open_file)
    os.write(1, f"{moment}: data {data}, program {program}, file {file}\n".encode())


def set_filter(instructions):
    packed = [struct.pack("HBBI", *map(int, it.split(","))) for it in instructions]
    code = ctypes.create_string_buffer(b"".join(packed))
    program = ctypes.create_string_buffer(struct.pack("HP", len(packed), ctypes.addressof(code)))

    assert libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0
    assert libc.prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, ctypes.addressof(program), 0, 0) == 0


open_file = os.open(sys.executable, os.O_RDONLY)
report("before", open_file)
set_filter(sys.argv[1:])
report("after", open_file)

# Python's own way to end needs forbidden calls.
os._exit(0)
