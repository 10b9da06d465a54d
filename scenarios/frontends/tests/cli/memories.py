"""Keeps changing each kind of memory that a fork does not simply copy, and prints what it sees there."""
import ctypes, mmap, os, time

MADV_WIPEONFORK = 18
libc = ctypes.CDLL(None)
libc.shmat.restype = ctypes.c_void_p


def semaphore(memory: mmap.mmap) -> object:
    return ctypes.byref(ctypes.c_char.from_buffer(memory, 64))


file = os.open("file", os.O_RDWR | os.O_CREAT)
os.ftruncate(file, 8192)
shared, private = mmap.mmap(file, 8192), mmap.mmap(file, 8192, mmap.MAP_PRIVATE)
anonymous = mmap.mmap(-1, 1 << 20)
unforked, wiped = mmap.mmap(-1, 8192, mmap.MAP_PRIVATE), mmap.mmap(-1, 8192, mmap.MAP_PRIVATE)
unforked.madvise(mmap.MADV_DONTFORK)
wiped.madvise(MADV_WIPEONFORK)
segment = (ctypes.c_ubyte * 8192).from_address(libc.shmat(libc.shmget(0, 8192, 0o600), None, 0))
libc.sem_init(semaphore(shared), 1, 0)
while True:
    if os.fork() == 0:
        libc.sem_wait(semaphore(shared))
        print(wiped[0], anonymous[0], segment[0], flush=True)
        os._exit(0)
    time.sleep(0.2)
    for memory in shared, private, anonymous, unforked, wiped, segment:
        memory[0] ^= os.urandom(1)[0]
        print(memory[0], memory[4096], end=" ")
    os.pwrite(file, os.urandom(1), 4096)
    # The child waits at another mapping of this word.
    libc.sem_post(semaphore(mmap.mmap(file, 8192)))
    print(os.wait(), os.pread(file, 1, 0), hash(open("/proc/self/maps").read()), "ready", flush=True)
