package shop

import (
	"os"
	"testing"
	"time"
)

var bug, value = os.Getenv("BUG"), os.Getenv("VALUE")

var total int

func count()        { total++ }
func awaitPayment() { time.Sleep(time.Hour) }
func awaitParcel()  { time.Sleep(time.Hour) }
func refund()       { panic("no payment " + value) }

func TestShop(t *testing.T) {
	t.Run("rounding", func(t *testing.T) {
		t.Log("begins")
		if bug == "both" {
			t.Errorf("got %s items, want none", value)
		}
		if bug == "second" {
			t.Errorf("order %s is free", value)
		} else if bug != "hang-pay" {
			t.Errorf("off by %s cents", value)
		}
	})
	t.Run("orders", func(t *testing.T) {
		if bug == "subtests" {
			t.Errorf("order %s is lost", value)
		}
	})
	if bug == "parent" {
		t.Errorf("%s connections are open", value)
	}
}

func TestLater(t *testing.T) {
	switch bug {
	case "hang-pay":
		awaitPayment()
	case "hang-ship":
		awaitParcel()
	case "panic":
		refund()
	case "background":
		go refund()
		awaitParcel()
	case "race":
		go count()
		go count()
		time.Sleep(300 * time.Millisecond)
	case "exit":
		os.Exit(1)
	}
}
