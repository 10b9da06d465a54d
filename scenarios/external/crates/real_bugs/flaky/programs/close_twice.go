// Two callers see that a channel is open, and both close it. After github.com/usnistgov/dastard/issues/23.
package main

import (
	"os"
	"sync"
)

func main() {
	var lock sync.Mutex
	stop, done := make(chan bool), make(chan bool)
	shutDown := func() {
		if len(os.Args) > 1 {
			lock.Lock()
			defer lock.Unlock()
		}
		select {
		case <-stop:
		default:
			close(stop)
		}
	}
	go func() { shutDown(); done <- true }()
	shutDown()
	<-done
}
