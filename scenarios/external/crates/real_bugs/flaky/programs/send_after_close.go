// A message arrives while its client shuts down. After github.com/signalfx/signalfx-go/pull/99.
package main

import (
	"os"
	"sync/atomic"
)

func main() {
	var isClosed atomic.Bool
	messages, done := make(chan int, 100), make(chan bool)
	go func() {
		for i := 0; i < 100 && !isClosed.Load(); i++ {
			messages <- i
		}
		close(done)
	}()
	for i := 0; i < 5; i++ {
		<-messages
	}
	isClosed.Store(true)
	if len(os.Args) > 1 {
		<-done
	}
	close(messages)
	<-done
}
