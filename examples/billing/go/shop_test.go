package shop

import (
	"testing"

	"lifeboat"
)

func TestEachOrderIsBilledOnce(t *testing.T) {
	for _, fault := range lifeboat.Faults {
		t.Run(fault, func(t *testing.T) {
			drill := lifeboat.Start(t, lifeboat.Config{Expect: lifeboat.Fields{"delivery": "exactly-once"}})
			var shop Shop
			defer shop.Stop()
			if err := shop.Start(drill.URL); err != nil {
				t.Fatal(err)
			}
			drill.During(fault, func() {
				if err := shop.TakeOrders(100); err != nil {
					t.Fatal(err)
				}
			})
			drill.WaitConsumed()
			shop.Stop()
			drill.Processed(shop.BilledOrders())
		})
	}
}
