# A worker outlives a join with a timeout, and so its test. After github.com/gptme/gptme/pull/3257.
import sys
import threading
import time

worker = threading.Thread(target=time.sleep, args=[0.01])
worker.start()
worker.join(None if sys.argv[1:] else 0.1)
assert not worker.is_alive()
