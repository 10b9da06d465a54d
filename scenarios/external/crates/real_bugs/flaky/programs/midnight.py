# A booking is expected to have today's date. After github.com/City-of-Helsinki/tilavarauspalvelu-core/pull/1782.
import datetime
import sys
import time

booked = datetime.date.today()
time.sleep(0.02)
assert (datetime.date.today() - booked).days <= (1 if sys.argv[1:] else 0)
