// A rival for first_read.py: prints the values of a topic with franz-go, one on each line.
//
//	franz ADDRESS TOPIC
//
// It reads each partition up to the high watermark that its fetches report. No partition may be empty.
package main

import (
	"bufio"
	"context"
	"log"
	"os"
	"runtime/debug"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func main() {
	address, topic := os.Args[1], os.Args[2]
	// The rival is tuned for speed: its garbage collector runs less often than by default.
	debug.SetGCPercent(400)
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumeTopics(topic), kgo.FetchMaxBytes(8<<20))
	check(err)
	defer client.Close()
	out := bufio.NewWriterSize(os.Stdout, 1<<20)
	for open := countPartitions(client, topic); open > 0; {
		client.PollFetches(context.Background()).EachPartition(func(partition kgo.FetchTopicPartition) {
			check(partition.Err)
			for _, record := range partition.Records {
				out.Write(record.Value)
				out.WriteByte('\n')
				if record.Offset+1 == partition.HighWatermark {
					open--
				}
			}
		})
	}
	// The writer keeps its first error.
	check(out.Flush())
}

func countPartitions(client *kgo.Client, topic string) int {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	response, err := request.RequestWith(context.Background(), client)
	check(err)
	return len(response.Topics[0].Partitions)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
