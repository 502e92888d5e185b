import static java.util.concurrent.TimeUnit.SECONDS;

import com.google.protobuf.InvalidProtocolBufferException;
import com.google.rpc.ErrorInfo;
import conclave.v1.DocumentServiceGrpc;
import conclave.v1.EventOuterClass.Event;
import conclave.v1.MessagingServiceGrpc;
import conclave.v1.MessagingServiceOuterClass.FollowMessagesRequest;
import conclave.v1.QueueServiceGrpc;
import conclave.v1.RoomServiceGrpc;
import io.grpc.ChannelCredentials;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.StatusRuntimeException;
import io.grpc.TlsChannelCredentials;
import io.grpc.protobuf.StatusProto;
import io.grpc.stub.MetadataUtils;
import java.io.File;
import java.io.IOException;
import java.util.function.Predicate;
import java.util.function.Supplier;

/**
 * A connection to a gateway, with a token. After a transient failure, `ask` retries a call and `follow` resumes an
 * event stream, as docs/resume.md describes.
 */
final class Cluster {
  /** Call timeout: longer than the ten seconds that the gateway spends looking for a new leader. */
  private static final int ANSWERED_WITHIN_SECONDS = 12;

  final ManagedChannel channel;

  Cluster(String address, String token) throws IOException {
    Metadata metadata = new Metadata();
    metadata.put(Metadata.Key.of("authorization", Metadata.ASCII_STRING_MARSHALLER), "Bearer " + token);
    channel =
        Grpc.newChannelBuilder(address.replaceFirst("^https?://", ""), credentialsFor(address))
            // If a gateway's machine fails, its connections stay open. Keepalive pings detect the failure.
            .keepAliveTime(10, SECONDS)
            .keepAliveTimeout(5, SECONDS)
            .intercept(MetadataUtils.newAttachHeadersInterceptor(metadata))
            .build();
  }

  /** Returns TLS credentials for an `https://` address, and plain text for any other address. */
  private static ChannelCredentials credentialsFor(String address) throws IOException {
    if (!address.startsWith("https://")) {
      return InsecureChannelCredentials.create();
    }
    var tls = TlsChannelCredentials.newBuilder();
    // Without a CA file, Java trusts the public CAs.
    if (System.getenv("CONCLAVE_TLS_CA") != null) {
      tls.trustManager(new File(System.getenv("CONCLAVE_TLS_CA")));
    }
    // Only some gateways ask for a client certificate. The key must be in the format PKCS #8.
    if (System.getenv("CONCLAVE_TLS_CERT") != null) {
      tls.keyManager(new File(System.getenv("CONCLAVE_TLS_CERT")), new File(System.getenv("CONCLAVE_TLS_KEY")));
    }
    return tls.build();
  }

  RoomServiceGrpc.RoomServiceBlockingStub rooms() {
    return RoomServiceGrpc.newBlockingStub(channel).withDeadlineAfter(ANSWERED_WITHIN_SECONDS, SECONDS);
  }

  QueueServiceGrpc.QueueServiceBlockingStub queues() {
    return QueueServiceGrpc.newBlockingStub(channel).withDeadlineAfter(ANSWERED_WITHIN_SECONDS, SECONDS);
  }

  MessagingServiceGrpc.MessagingServiceBlockingStub messages() {
    return MessagingServiceGrpc.newBlockingStub(channel).withDeadlineAfter(ANSWERED_WITHIN_SECONDS, SECONDS);
  }

  DocumentServiceGrpc.DocumentServiceBlockingStub documents() {
    return DocumentServiceGrpc.newBlockingStub(channel).withDeadlineAfter(ANSWERED_WITHIN_SECONDS, SECONDS);
  }

  /** Retries a call until it is answered. The cluster deduplicates retried writes by their request id. */
  <A> A ask(Supplier<A> call) {
    Patience patience = new Patience(channel);
    while (true) {
      try {
        return call.get();
      } catch (StatusRuntimeException error) {
        patience.await(error);
      }
    }
  }

  /** Returns the error's reason as docs/errors.md lists it, or "" if the error does not come from Conclave. */
  static String reasonOf(StatusRuntimeException error) {
    for (var detail : StatusProto.fromThrowable(error).getDetailsList()) {
      try {
        ErrorInfo info = detail.unpack(ErrorInfo.class);
        if (info.getDomain().equals("conclave")) {
          return info.getReason();
        }
      } catch (InvalidProtocolBufferException otherType) {
        // Skip details of other types, such as RetryInfo.
      }
    }
    return "";
  }

  /** Passes a room's messages after a revision to `wantsMore`, each once and in order, until it returns false. */
  void follow(String room, long afterRevision, Predicate<Event> wantsMore) {
    Patience patience = new Patience(channel);
    long after = afterRevision;
    while (true) {
      var request = FollowMessagesRequest.newBuilder().setParent(room).setAfterRevision(after).build();
      try {
        var elements = MessagingServiceGrpc.newBlockingStub(channel).followMessages(request);
        while (elements.hasNext()) {
          var element = elements.next();
          patience.restart();
          if (element.hasGap()) {
            throw new HistoryGap(element.getGap());
          }
          for (Event event : element.getEventBatch().getEventsList()) {
            if (!wantsMore.test(event)) {
              return;
            }
          }
          after = Math.max(after, element.getRevision());
        }
      } catch (StatusRuntimeException error) {
        patience.await(error);
      }
    }
  }
}
