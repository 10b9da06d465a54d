/free(lists.data);/a if (first.kind == SNAP && epochs.current == 1) usleep(1200000);
