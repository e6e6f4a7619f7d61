// Runs three of franz-go's brokers, which share no code with Kafka. Prints an address, and ends when its input is closed.
//
// With the argument "strict" they act like a managed service: they refuse zstd and the setting retention.bytes, and they
// turn down the first creation of a topic and the first commit.
package main

import (
	"fmt"
	"io"
	"log"
	"os"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func main() {
	cluster, err := kfake.NewCluster()
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	if slices.Contains(os.Args, "strict") {
		seen := map[int16]bool{}
		cluster.Control(func(request kmsg.Request) (kmsg.Response, error, bool) {
			cluster.KeepControl()
			answer := refusal(request, seen)
			seen[request.Key()] = true
			return answer, nil, answer != nil
		})
	}
	fmt.Println(cluster.ListenAddrs()[0])
	io.Copy(io.Discard, os.Stdin)
}

// refusal returns nil for a request that is served. A refused one must name only one topic and partition.
func refusal(request kmsg.Request, seen map[int16]bool) kmsg.Response {
	switch request := request.(type) {
	case *kmsg.CreateTopicsRequest:
		topic := kmsg.CreateTopicsResponseTopic{Topic: request.Topics[0].Topic}
		isRefused := func(config kmsg.CreateTopicsRequestTopicConfig) bool { return config.Name == "retention.bytes" }
		if !seen[request.Key()] {
			topic.ErrorCode = kerr.ThrottlingQuotaExceeded.Code
		} else if slices.ContainsFunc(request.Topics[0].Configs, isRefused) {
			topic.ErrorCode = kerr.PolicyViolation.Code
		} else {
			return nil
		}
		return &kmsg.CreateTopicsResponse{Version: request.Version, Topics: []kmsg.CreateTopicsResponseTopic{topic}}
	case *kmsg.ProduceRequest:
		const codecPosition, codecBits, zstd = 22, 7, 4
		if request.Topics[0].Partitions[0].Records[codecPosition]&codecBits == zstd {
			parts := []kmsg.ProduceResponseTopicPartition{{ErrorCode: kerr.UnsupportedCompressionType.Code}}
			topics := []kmsg.ProduceResponseTopic{{Topic: request.Topics[0].Topic, Partitions: parts}}
			return &kmsg.ProduceResponse{Version: request.Version, Topics: topics}
		}
	case *kmsg.OffsetCommitRequest:
		if !seen[request.Key()] {
			parts := []kmsg.OffsetCommitResponseTopicPartition{{ErrorCode: kerr.CoordinatorLoadInProgress.Code}}
			topics := []kmsg.OffsetCommitResponseTopic{{Topic: request.Topics[0].Topic, Partitions: parts}}
			return &kmsg.OffsetCommitResponse{Version: request.Version, Topics: topics}
		}
	}
	return nil
}
