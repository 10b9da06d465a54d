package main

import (
	"os"
	"strings"
	"time"

	"example.org/must"
)

var total int

func pad()   { _ = strings.Repeat(" ", total-1) }
func load()  { must.Succeed() }
func pay()   { total++ }
func ship()  { total-- }
func plain() { panic("order " + os.Getenv("VALUE") + " is lost") }

func race(step func()) {
	go step()
	go step()
	time.Sleep(300 * time.Millisecond)
}

func main() {
	map[string]func(){
		"plain":     plain,
		"stdlib":    pad,
		"module":    load,
		"race-pay":  func() { race(pay) },
		"race-ship": func() { race(ship) },
	}[os.Getenv("BUG")]()
}
