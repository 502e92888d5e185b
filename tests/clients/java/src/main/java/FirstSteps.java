import static java.util.concurrent.TimeUnit.SECONDS;

import com.google.gson.Gson;
import com.google.gson.JsonParser;
import com.google.protobuf.ByteString;
import conclave.v1.DocumentServiceOuterClass.DescribeDocumentRequest;
import conclave.v1.DocumentServiceOuterClass.EditTextRequest;
import conclave.v1.DocumentServiceOuterClass.PushUpdateRequest;
import conclave.v1.DocumentServiceOuterClass.TextEdit;
import conclave.v1.Messaging.MessageRetention;
import conclave.v1.Messaging.NewMessage;
import conclave.v1.MessagingServiceOuterClass.PostMessageRequest;
import conclave.v1.QueueOuterClass.NewItem;
import conclave.v1.QueueServiceOuterClass.AckDeliveriesRequest;
import conclave.v1.QueueServiceOuterClass.AckDeliveriesResponse;
import conclave.v1.QueueServiceOuterClass.ReceiveItemsRequest;
import conclave.v1.QueueServiceOuterClass.SendItemsRequest;
import conclave.v1.RoomServiceOuterClass.CreateRoomRequest;
import conclave.v1.RoomServiceOuterClass.UpdateRoomRequest;
import conclave.v1.SessionServiceOuterClass.ClientFrame;
import conclave.v1.SessionServiceOuterClass.ServerFrame;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeoutException;

/**
 * Example Conclave client: uses a room, a queue, messages and a document, and keeps working when a host fails.
 *
 * <pre>
 * sh fetch.sh
 * sh build.sh
 * export CONCLAVE_ADDRESS=… CONCLAVE_TOKEN=…      # as `cargo xtask dev` prints them
 * java -jar target/first-steps.jar my-room
 * </pre>
 */
public final class FirstSteps {
  /** Number of items per batch, and the pause between batches. */
  private static final int BATCH = 10;
  private static final int PACE_MILLIS = 100;
  /** Overall timeout, much longer than the pause that a host failure causes. */
  private static final int DONE_WITHIN_SECONDS = 120;
  /** The Yjs update that inserts this line into the shared text named "text". */
  private static final String UPDATE = "\1\1\1\0\4\1\4text\20hello, document\n\0";

  private final Cluster cluster;
  private final String room;
  private final int count;

  // Results printed at the end: the numbers of the items acknowledged as sent and as received, and of the messages
  // posted and read back.
  private final List<Integer> sent = new ArrayList<>();
  private final List<Integer> received = new ArrayList<>();
  private final List<Integer> posted = new ArrayList<>();
  private final List<Integer> followed = new ArrayList<>();

  private record Told(
      String item,
      String document,
      String resumed,
      List<Integer> sent,
      List<Integer> received,
      List<Integer> posted,
      List<Integer> followed,
      int streams) {}

  private FirstSteps(Cluster cluster, String room, int count) {
    this.cluster = cluster;
    this.room = room;
    this.count = count;
  }

  public static void main(String[] arguments) throws Exception {
    Cluster cluster = new Cluster(System.getenv("CONCLAVE_ADDRESS"), System.getenv("CONCLAVE_TOKEN"));
    int count = arguments.length > 1 ? Integer.parseInt(arguments[1]) : 100;
    FirstSteps steps = new FirstSteps(cluster, "rooms/" + arguments[0], count);
    steps.makeRoom();
    String item = steps.useQueue();
    String document = steps.editDocument();
    String resumed = new FirstSteps(cluster, steps.room + "-gap", 0).passGap();
    int streams = steps.work();
    Told told =
        new Told(item, document, resumed, steps.sent, steps.received, steps.posted, steps.followed, streams);
    System.out.println(new Gson().toJson(told));
    // Exit explicitly, because the open session would keep the process running.
    System.exit(0);
  }

  /** A write with a request id is safe to retry: the cluster applies it only once. */
  private static String newId() {
    return UUID.randomUUID().toString();
  }

  private void makeRoom() {
    var request = CreateRoomRequest.newBuilder().setName(room).setRequestId(newId()).build();
    try {
      cluster.ask(() -> cluster.rooms().createRoom(request));
    } catch (StatusRuntimeException error) {
      // An earlier run may have created the room.
      if (error.getStatus().getCode() != Status.Code.ALREADY_EXISTS) {
        throw error;
      }
    }
  }

  /** Sends an item, receives it under a lease, and acknowledges it so that it is not redelivered. */
  private String useQueue() {
    String queue = room + "/queues/greetings";
    var item = NewItem.newBuilder().setBody(ByteString.copyFromUtf8("hello, queue"));
    var send = SendItemsRequest.newBuilder().setParent(queue).addItems(item).setRequestId(newId()).build();
    cluster.ask(() -> cluster.queues().sendItems(send));
    var receive = ReceiveItemsRequest.newBuilder().setParent(queue).setRequestId(newId()).build();
    var delivery = cluster.ask(() -> cluster.queues().receiveItems(receive)).getDeliveries(0);
    var done =
        AckDeliveriesRequest.newBuilder()
            .setParent(queue)
            .addDeliveries(delivery.getId())
            .setRequestId(newId())
            .build();
    cluster.ask(() -> cluster.queues().ackDeliveries(done));
    return delivery.getBody().toStringUtf8();
  }

  /** Edits a shared text and reads the resulting text from the cluster. */
  private String editDocument() {
    String name = room + "/documents/notes";
    // A client with its own copy of the document pushes Yjs updates.
    var update = ByteString.copyFromUtf8(UPDATE);
    var push = PushUpdateRequest.newBuilder().setName(name).setUpdate(update).setRequestId(newId()).build();
    cluster.ask(() -> cluster.documents().pushUpdate(push));
    // A client without a copy sends text edits, and the cluster turns them into updates.
    var line = TextEdit.newBuilder().setInsert("hello from Java\n");
    var edit = EditTextRequest.newBuilder().setName(name).setRoot("text").addEdits(line).setRequestId(newId()).build();
    cluster.ask(() -> cluster.documents().editText(edit));
    var describe = DescribeDocumentRequest.newBuilder().setName(name).build();
    String json = cluster.ask(() -> cluster.documents().describeDocument(describe)).getJson();
    return JsonParser.parseString(json).getAsJsonObject().get("text").getAsString();
  }

  /** Reads a log that has dropped its first message. The reader learns of the gap, and continues after it. */
  private String passGap() {
    makeRoom();
    var limit = MessageRetention.newBuilder().setMaxMessages(1);
    var update = UpdateRoomRequest.newBuilder().setName(room).setMessageRetention(limit).setRequestId(newId()).build();
    long begun = cluster.ask(() -> cluster.rooms().updateRoom(update)).getRevision();
    post("dropped");
    post("kept");
    try {
      // The room drops the message a moment after the next one has arrived.
      while (firstAfter(begun).equals("dropped")) {
        pause();
      }
    } catch (HistoryGap gap) {
      return firstAfter(gap.resumeAfter);
    }
    throw new IllegalStateException("a message was skipped without notice");
  }

  private String firstAfter(long revision) {
    var body = new StringBuilder();
    cluster.follow(
        room,
        revision,
        event -> {
          body.append(event.getMessage().getBody().toStringUtf8());
          return false;
        });
    return body.toString();
  }

  /**
   * Sends numbered items through a queue over a session and posts messages. A failure only pauses the work. Returns the
   * number of streams that the session used.
   */
  private int work() throws Exception {
    Session session = new Session(cluster, room);
    long begun = post("begun");
    ExecutorService threads = Executors.newCachedThreadPool();
    var working =
        CompletableFuture.allOf(
            CompletableFuture.runAsync(() -> send(session), threads),
            CompletableFuture.runAsync(() -> consume(session), threads),
            CompletableFuture.runAsync(() -> follow(begun), threads));
    try {
      CompletableFuture.anyOf(working, session.running).get(DONE_WITHIN_SECONDS, SECONDS);
    } catch (TimeoutException late) {
      System.err.println("not everything has come in time");
    }
    return session.streams();
  }

  private long post(String body) {
    var message = NewMessage.newBuilder().setType("progress").setBody(ByteString.copyFromUtf8(body));
    var request = PostMessageRequest.newBuilder().setParent(room).setMessage(message).setRequestId(newId()).build();
    return cluster.ask(() -> cluster.messages().postMessage(request)).getRevision();
  }

  private void send(Session session) {
    for (int first = 0; first < count; first += BATCH) {
      List<CompletableFuture<ServerFrame>> replies = new ArrayList<>();
      for (int number = first; number < Math.min(first + BATCH, count); number++) {
        var item = NewItem.newBuilder().setBody(ByteString.copyFromUtf8(String.valueOf(number)));
        var send = SendItemsRequest.newBuilder().setParent(room + "/queues/work").addItems(item);
        replies.add(session.send(ClientFrame.newBuilder().setSendItems(send)));
      }
      for (var reply : replies) {
        reply.join();
        sent.add(sent.size());
      }
      post(String.valueOf(first));
      posted.add(first);
      pause();
    }
  }

  private static void pause() {
    try {
      Thread.sleep(PACE_MILLIS);
    } catch (InterruptedException interrupted) {
      throw new IllegalStateException(interrupted);
    }
  }

  private void consume(Session session) {
    String queue = room + "/queues/work";
    var events = session.follow(queue);
    while (received.size() < count) {
      try {
        var event = events.take();
        if (!event.hasDelivery()) {
          // Skip events that are not deliveries.
          continue;
        }
        var delivery = event.getDelivery();
        var done = AckDeliveriesRequest.newBuilder().setParent(queue).addDeliveries(delivery.getId());
        var answer = session.send(ClientFrame.newBuilder().setAckDeliveries(done)).join().getAckDeliveries();
        // After a failure an item may be delivered again. Only one acknowledgement per item succeeds.
        if (answer.getResults(0) == AckDeliveriesResponse.Result.RESULT_ACKED) {
          received.add(Integer.valueOf(delivery.getBody().toStringUtf8()));
        }
      } catch (InterruptedException interrupted) {
        throw new IllegalStateException(interrupted);
      }
    }
  }

  private void follow(long afterRevision) {
    int messages = (count + BATCH - 1) / BATCH;
    cluster.follow(
        room,
        afterRevision,
        event -> {
          if (event.getMessage().getType().equals("progress")) {
            followed.add(Integer.valueOf(event.getMessage().getBody().toStringUtf8()));
          }
          return followed.size() < messages;
        });
  }
}
