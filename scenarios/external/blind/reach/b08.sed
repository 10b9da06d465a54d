/if (records->size && !broken)/a if (self == 0 && boot == 2) sleep(5);
