// Example Conclave client: uses a room, a queue, messages and a document, and keeps working when a host fails.
//
//	sh fetch.sh && sh build.sh
//	export CONCLAVE_ADDRESS=… CONCLAVE_TOKEN=…      # as `cargo xtask dev` prints them
//	./first-steps my-room
package main

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"
	"time"

	pb "first-steps/conclave/v1"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	// Number of items per batch, and the pause between batches.
	batch = 10
	pace  = 100 * time.Millisecond
	// Overall timeout, much longer than the pause that a host failure causes.
	doneWithin = 2 * time.Minute
	// The Yjs update that inserts this line into the shared text named "text".
	update = "\x01\x01\x01\x00\x04\x01\x04text\x10hello, document\n\x00"
)

// Told is the JSON line printed at the end. It lists the numbers of the items acknowledged as sent and as received, and
// of the messages posted and read back.
type Told struct {
	Item     string `json:"item"`
	Document string `json:"document"`
	Resumed  string `json:"resumed"`
	Sent     []int  `json:"sent"`
	Received []int  `json:"received"`
	Posted   []int  `json:"posted"`
	Followed []int  `json:"followed"`
	Streams  int    `json:"streams"`
}

func main() {
	room, count := "rooms/"+os.Args[1], 100
	if len(os.Args) > 2 {
		count = must(strconv.Atoi(os.Args[2]))
	}
	connection := must(connect(os.Getenv("CONCLAVE_ADDRESS"), os.Getenv("CONCLAVE_TOKEN")))
	makeRoom(connection, room)
	told := Told{Item: useQueue(connection, room), Document: editDocument(connection, room)}
	told.Resumed = passGap(connection, room+"-gap")
	work(connection, room, count, &told)
	fmt.Println(string(must(json.Marshal(told))))
}

// must exits the program if err is not nil.
func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func makeRoom(connection *grpc.ClientConn, room string) {
	rooms := pb.NewRoomServiceClient(connection)
	// A write with a request id is safe to retry: the cluster applies it only once.
	_, err := ask(rooms.CreateRoom, &pb.CreateRoomRequest{Name: room, RequestId: rand.Text()})
	// An earlier run may have created the room.
	if err != nil && status.Code(err) != codes.AlreadyExists {
		log.Fatal(err)
	}
}

// useQueue sends an item, receives it under a lease, and acknowledges it so that it is not redelivered.
func useQueue(connection *grpc.ClientConn, room string) string {
	queues, queue := pb.NewQueueServiceClient(connection), room+"/queues/greetings"
	items := []*pb.NewItem{{Body: []byte("hello, queue")}}
	must(ask(queues.SendItems, &pb.SendItemsRequest{Parent: queue, Items: items, RequestId: rand.Text()}))
	received := must(ask(queues.ReceiveItems, &pb.ReceiveItemsRequest{Parent: queue, RequestId: rand.Text()}))
	delivery := received.Deliveries[0]
	done := &pb.AckDeliveriesRequest{Parent: queue, Deliveries: []*pb.DeliveryId{delivery.Id}, RequestId: rand.Text()}
	must(ask(queues.AckDeliveries, done))
	return string(delivery.Body)
}

// editDocument edits a shared text and reads the resulting text from the cluster.
func editDocument(connection *grpc.ClientConn, room string) string {
	documents, name := pb.NewDocumentServiceClient(connection), room+"/documents/notes"
	// A client with its own copy of the document pushes Yjs updates.
	must(ask(documents.PushUpdate, &pb.PushUpdateRequest{Name: name, Update: []byte(update), RequestId: rand.Text()}))
	// A client without a copy sends text edits, and the cluster turns them into updates.
	edits := []*pb.TextEdit{{Insert: "hello from Go\n"}}
	must(ask(documents.EditText, &pb.EditTextRequest{Name: name, Root: "text", Edits: edits, RequestId: rand.Text()}))
	described := must(ask(documents.DescribeDocument, &pb.DescribeDocumentRequest{Name: name}))
	var document struct{ Text string }
	if err := json.Unmarshal([]byte(described.Json), &document); err != nil {
		log.Fatal(err)
	}
	return document.Text
}

// passGap reads a log that has dropped its first message. The reader learns of the gap, and continues after it.
func passGap(connection *grpc.ClientConn, room string) string {
	makeRoom(connection, room)
	rooms, messages := pb.NewRoomServiceClient(connection), pb.NewMessagingServiceClient(connection)
	limit := &pb.MessageRetention{MaxMessages: 1}
	begun := must(ask(rooms.UpdateRoom, &pb.UpdateRoomRequest{Name: room, MessageRetention: limit, RequestId: rand.Text()}))
	for _, kind := range []string{"dropped", "kept"} {
		message := &pb.NewMessage{Type: kind}
		must(ask(messages.PostMessage, &pb.PostMessageRequest{Parent: room, Message: message, RequestId: rand.Text()}))
	}
	firstAfter := func(revision uint64) (string, error) {
		for event, err := range follow(messages, room, revision) {
			return event.GetMessage().GetType(), err
		}
		return "", errors.New("the stream has ended")
	}
	for {
		kind, err := firstAfter(begun.Revision)
		var gap historyGap
		if errors.As(err, &gap) {
			return must(firstAfter(gap.ToRevision))
		}
		if must(kind, err) != "dropped" {
			log.Fatal("a message was skipped without notice")
		}
		// The room drops the message a moment after the next one has arrived.
		time.Sleep(pace)
	}
}

// work sends numbered items through a queue over a session and posts messages. A failure only pauses the work.
func work(connection *grpc.ClientConn, room string, count int, told *Told) {
	queue, messages := room+"/queues/work", pb.NewMessagingServiceClient(connection)
	session := openSession(connection, room)
	post := func(body string) *pb.PostMessageResponse {
		message := &pb.NewMessage{Type: "progress", Body: []byte(body)}
		return must(ask(messages.PostMessage, &pb.PostMessageRequest{Parent: room, Message: message, RequestId: rand.Text()}))
	}
	begun := post("begun")

	var working sync.WaitGroup
	working.Go(func() {
		for first := 0; first < count; first += batch {
			var replies []<-chan *pb.ServerFrame
			for number := first; number < min(first+batch, count); number++ {
				items := []*pb.NewItem{{Body: []byte(strconv.Itoa(number))}}
				send := &pb.ClientFrame_SendItems{SendItems: &pb.SendItemsRequest{Parent: queue, Items: items}}
				replies = append(replies, session.Send(&pb.ClientFrame{Body: send}))
			}
			for index, answer := range replies {
				must(reply(answer))
				told.Sent = append(told.Sent, first+index)
			}
			post(strconv.Itoa(first))
			told.Posted = append(told.Posted, first)
			time.Sleep(pace)
		}
	})
	working.Go(func() {
		for event := range session.Follow(queue) {
			delivery := event.GetDelivery()
			if delivery == nil {
				// Skip events that are not deliveries.
				continue
			}
			done := &pb.AckDeliveriesRequest{Parent: queue, Deliveries: []*pb.DeliveryId{delivery.Id}}
			answer := must(reply(session.Send(&pb.ClientFrame{Body: &pb.ClientFrame_AckDeliveries{AckDeliveries: done}})))
			// After a failure an item may be delivered again. Only one acknowledgement per item succeeds.
			if answer.GetAckDeliveries().Results[0] == pb.AckDeliveriesResponse_RESULT_ACKED {
				told.Received = append(told.Received, must(strconv.Atoi(string(delivery.Body))))
			}
			if len(told.Received) == count {
				return
			}
		}
	})
	working.Go(func() {
		for event, err := range follow(messages, room, begun.Revision) {
			message := must(event, err).GetMessage()
			if message.GetType() != "progress" {
				continue
			}
			told.Followed = append(told.Followed, must(strconv.Atoi(string(message.Body))))
			if len(told.Followed) == (count+batch-1)/batch {
				return
			}
		}
	})

	done := make(chan struct{})
	go func() {
		working.Wait()
		close(done)
	}()
	select {
	case <-done:
	case err := <-session.ended:
		log.Fatal(err)
	case <-time.After(doneWithin):
		log.Print("not everything has come in time")
	}
	session.mutex.Lock()
	defer session.mutex.Unlock()
	told.Streams = session.streams
}
