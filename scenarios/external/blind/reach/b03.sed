/else replace_file("epochs"/a if (self == 0 && boot == 2 && job->epochs.current == 2) sleep(2);
