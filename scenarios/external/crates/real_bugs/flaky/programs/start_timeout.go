// A child gets too little time to start. After github.com/nextest-rs/nextest/pull/2854.
package main

import (
	"context"
	"os"
	"os/exec"
	"time"
)

func main() {
	timeout := 100 * time.Millisecond
	if len(os.Args) > 1 {
		timeout = time.Minute
	}
	limited, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := exec.CommandContext(limited, "true").Run(); err != nil {
		panic(err)
	}
}
