// Measures Porcupine for `cargo xtask bench checker --against`. Its arguments are a model and history files.
// With `once` for the model, it checks one file and exits with 1 if that is not linearizable.
package main

import (
	"fmt"
	"log"
	"os"
	"runtime"
	"syscall"
	"time"

	"github.com/anishathalye/porcupine"
)

const (
	timeout = 40 * time.Second
	maxMB   = 5000
	// Shorter checks are repeated.
	minMilliseconds = 200
	noSuchWorkload  = 3
)

type Usage struct {
	UserMilliseconds, PeakMB float64
}

func usage() Usage {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		log.Fatal(err)
	}
	return Usage{float64(used.Utime.Nano()) / 1e6, float64(used.Maxrss) / 1024}
}

func main() {
	if len(os.Args) < 3 {
		log.Fatal("expected MODEL FILE...")
	}
	switch os.Args[1] {
	case "cas-register", "kv", "kv-lab", "queue", "stack":
	case "once":
		runtime.GOMAXPROCS(1)
		if !porcupine.CheckOperations(model, read(os.Args[2])) {
			os.Exit(1)
		}
		return
	default:
		os.Exit(noSuchWorkload)
	}
	runtime.GOMAXPROCS(1)
	var histories [][]porcupine.Operation
	for _, path := range os.Args[2:] {
		histories = append(histories, read(path))
	}
	runtime.GC()
	start := usage().UserMilliseconds
	finish := func(rounds int, verdict string) {
		used := usage()
		fmt.Printf("RESULT cpu_ms=%f rss_mb=%f verdict=%s\n", (used.UserMilliseconds-start)/float64(rounds), used.PeakMB, verdict)
		os.Exit(0)
	}
	go func() {
		for usage().PeakMB < maxMB {
			time.Sleep(50 * time.Millisecond)
		}
		finish(1, "memory")
	}()
	for rounds := 1; ; rounds++ {
		counts := map[porcupine.CheckResult]int{}
		for _, history := range histories {
			counts[porcupine.CheckOperationsTimeout(model, history, timeout)]++
		}
		if usage().UserMilliseconds-start >= minMilliseconds {
			finish(rounds, fmt.Sprintf("%d/%d/%d", counts[porcupine.Ok], counts[porcupine.Illegal], counts[porcupine.Unknown]))
		}
	}
}
