package main

import (
	"errors"
	"fmt"
	"math/rand"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// What is to be done, the same for every peer; the README has the words.
type work struct {
	durable                      bool
	writers, partitions, records int
	value                        []byte
}

func parse(words []string) (work, error) {
	var numbers [4]int
	var faults []error
	for i, word := range words[1:] {
		number, err := strconv.Atoi(word)
		numbers[i], faults = number, append(faults, err)
	}
	value := make([]byte, numbers[3])
	rand.New(rand.NewSource(7)).Read(value)
	return work{words[0] == "durable", numbers[0], numbers[1], numbers[2], value}, errors.Join(faults...)
}

// A store has the logs of one work.
type store interface {
	// Append appends records to a log, as many as said; they are written, or on disk, when it returns.
	Append(log, records int) error
	// Read reads every record, one log after the other, in order.
	Read(visit func(value []byte)) error
	// Find returns the value of a record of log 0, found by its number, counted from 0; errCannot if only reading all before
	// it would find it.
	Find(number int) ([]byte, error)
	Close() error
}

var errCannot = errors.New("the store has no such thing")

// step is a prime, and larger than any log here: neighbours are never read in turn.
const step = 7_368_787

// finds finds records by number for a time, one after the other, all over a log of so many.
func finds(store store, span time.Duration, records int) (string, error) {
	var latencies []int64
	bytes, number := int64(0), 0
	cpu, start := cpuTime(), time.Now()
	for before := start; before.Sub(start) < span; {
		number = (number + step) % records
		value, err := store.Find(number)
		if errors.Is(err, errCannot) {
			return "cannot", nil
		}
		if err != nil {
			return "", fmt.Errorf("record %d of %d: %w", number, records, err)
		}
		bytes += int64(len(value))
		after := time.Now()
		latencies = append(latencies, after.Sub(before).Nanoseconds())
		before = after
	}
	return figures(latencies, 1, bytes, time.Since(start), cpuTime()-cpu), nil
}

// hashicorpTogetherMax is hashicorp/raft's MaxAppendEntries: so many entries its leader stores in one call. etcd has no such limit.
const hashicorpTogetherMax = 64

// round appends for a time, or until it has that many bytes. To one log only one goroutine may append: as a leader of a
// Raft group does, it stores together what waits, which is a record of each writer.
func round(store store, work work, span time.Duration, bytesMax int64) (string, error) {
	goroutines, together := work.writers, 1
	if work.partitions == 1 {
		goroutines, together = 1, min(work.writers, hashicorpTogetherMax)
		if _, isEtcd := store.(*etcdStore); isEtcd {
			together = work.writers
		}
	}
	callBytes := int64(together * work.records * len(work.value))
	var bytes atomic.Int64
	latencies, faults := make([][]int64, goroutines), make([]error, goroutines)
	var running sync.WaitGroup
	cpu, start := cpuTime(), time.Now()
	for writer := range goroutines {
		running.Go(func() {
			before := time.Now()
			for log := writer % work.partitions; before.Sub(start) < span && bytes.Load() < bytesMax; {
				if faults[writer] = store.Append(log, together*work.records); faults[writer] != nil {
					return
				}
				bytes.Add(callBytes)
				after := time.Now()
				for range together {
					latencies[writer] = append(latencies[writer], after.Sub(before).Nanoseconds())
				}
				before = after
				if log += goroutines; log >= work.partitions {
					log = writer % work.partitions
				}
			}
		})
	}
	running.Wait()
	took, cpu := time.Since(start), cpuTime()-cpu
	return figures(slices.Concat(latencies...), work.records, bytes.Load(), took, cpu), errors.Join(faults...)
}

// figures is the answer to a round of calls with so many records each.
func figures(latencies []int64, records int, bytes int64, took, cpu time.Duration) string {
	slices.Sort(latencies)
	at := func(permille int) int64 {
		if len(latencies) == 0 {
			return 0
		}
		return latencies[len(latencies)*permille/1000]
	}
	return fmt.Sprint("ok ", len(latencies)*records, " ", bytes, " ", took.Nanoseconds(), " ", cpu.Nanoseconds(),
		" ", at(500), " ", at(990))
}
