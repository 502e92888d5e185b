import com.google.protobuf.ByteString;
import com.google.protobuf.Duration;
import conclave.v1.Commit.CommitWrite;
import conclave.v1.QueueOuterClass.Delivery;
import conclave.v1.QueueOuterClass.NewItem;
import conclave.v1.QueueServiceOuterClass.AckDeliveriesRequest;
import conclave.v1.QueueServiceOuterClass.ReceiveItemsRequest;
import conclave.v1.QueueServiceOuterClass.SendItemsRequest;
import conclave.v1.RoomServiceOuterClass.CommitRequest;
import conclave.v1.RoomServiceOuterClass.CreateRoomRequest;
import conclave.v1.StateServiceOuterClass.PutEntryRequest;
import io.grpc.StatusRuntimeException;
import java.util.UUID;

/**
 * Example Conclave worker whose effects happen exactly once, although a queue may deliver a job several times.
 *
 * <p>The worker acknowledges a job, stores the result and sends the next item in one commit. The commit fails if the
 * worker has lost the job's lease, so only one delivery of each job has an effect. Effects outside the room, such as an
 * email, are not part of the commit and can happen more than once.
 *
 * <pre>
 * sh fetch.sh
 * sh build.sh
 * export CONCLAVE_ADDRESS=… CONCLAVE_TOKEN=…      # as `cargo xtask dev` prints them
 * java -cp target/first-steps.jar ExactlyOnce new-room
 * </pre>
 */
public final class ExactlyOnce {
  private static final int JOBS = 10;
  /** Time that one receive waits for a job. It must be shorter than the call timeout of `Cluster`. */
  private static final int WAIT_SECONDS = 5;

  /** Squares the numbers in the queue `jobs`. Stores each square under `results/` and sends it to `squares`. */
  private record Worker(Cluster cluster, String room, String name, int leaseSeconds) {
    /** Waits for a job and leases it. */
    Delivery receive() {
      while (true) {
        var request =
            ReceiveItemsRequest.newBuilder()
                .setParent(room + "/queues/jobs")
                .setConsumer(name)
                .setLease(Duration.newBuilder().setSeconds(leaseSeconds))
                .setWait(Duration.newBuilder().setSeconds(WAIT_SECONDS))
                .setRequestId(newId())
                .build();
        var response = cluster.ask(() -> cluster.queues().receiveItems(request));
        if (response.getDeliveriesCount() > 0) {
          return response.getDeliveries(0);
        }
      }
    }

    /** Computes and commits the job's result. Returns false if the lease was lost and the result is discarded. */
    boolean process(Delivery job) {
      long number = Long.parseLong(job.getBody().toStringUtf8());
      var result = ByteString.copyFromUtf8(String.valueOf(number * number));
      var ack = AckDeliveriesRequest.newBuilder().setParent("queues/jobs").addDeliveries(job.getId());
      var put = PutEntryRequest.newBuilder().setName("state/results/" + job.getId().getItem()).setValue(result);
      var item = NewItem.newBuilder().setBody(result);
      var send = SendItemsRequest.newBuilder().setParent("queues/squares").addItems(item);
      var request =
          CommitRequest.newBuilder()
              .setParent(room)
              .addWrites(CommitWrite.newBuilder().setAckDeliveries(ack))
              .addWrites(CommitWrite.newBuilder().setPutEntry(put))
              .addWrites(CommitWrite.newBuilder().setSendItems(send))
              .setRequestId(newId())
              .build();
      try {
        // After a transient error or an unknown outcome, `ask` sends the same request with the same id again. If the
        // commit was already applied, the cluster returns the original response.
        cluster.ask(() -> cluster.rooms().commit(request));
        return true;
      } catch (StatusRuntimeException error) {
        if (!Cluster.reasonOf(error).equals("CONDITION_FAILED")) {
          throw error;
        }
        // The commit changed nothing. Another delivery of the job produces the result.
        return false;
      }
    }
  }

  public static void main(String[] arguments) throws Exception {
    String room = "rooms/" + arguments[0];
    Cluster cluster = new Cluster(System.getenv("CONCLAVE_ADDRESS"), System.getenv("CONCLAVE_TOKEN"));
    createRoomWithJobs(cluster, room);
    // The slow worker receives the first job and stalls until its lease has expired.
    Worker slow = new Worker(cluster, room, "slow", /* leaseSeconds= */ 1);
    Delivery stalledJob = slow.receive();
    // The fast worker processes all jobs. One of its receives returns the redelivery of the first job.
    Worker fast = new Worker(cluster, room, "fast", /* leaseSeconds= */ 30);
    int committed = 0;
    while (committed < JOBS) {
      if (fast.process(fast.receive())) {
        committed++;
      }
    }
    // The slow worker continues, and the cluster refuses its commit.
    boolean isLateCommitApplied = slow.process(stalledJob);
    System.out.println("{\"committed\": " + committed + ", \"late_commit_applied\": " + isLateCommitApplied + "}");
    cluster.channel.shutdown();
  }

  private static void createRoomWithJobs(Cluster cluster, String room) {
    var create = CreateRoomRequest.newBuilder().setName(room).setRequestId(newId()).build();
    cluster.ask(() -> cluster.rooms().createRoom(create));
    var send = SendItemsRequest.newBuilder().setParent(room + "/queues/jobs").setRequestId(newId());
    for (int number = 1; number <= JOBS; number++) {
      send.addItems(NewItem.newBuilder().setBody(ByteString.copyFromUtf8(String.valueOf(number))));
    }
    cluster.ask(() -> cluster.queues().sendItems(send.build()));
  }

  private static String newId() {
    return UUID.randomUUID().toString();
  }
}
