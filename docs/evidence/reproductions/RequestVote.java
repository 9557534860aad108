import java.util.UUID;
import java.util.concurrent.TimeUnit;
import org.apache.ratis.proto.RaftProtos.*;
import org.apache.ratis.proto.grpc.RaftServerProtocolServiceGrpc;
import org.apache.ratis.protocol.RaftGroupId;
import org.apache.ratis.thirdparty.com.google.protobuf.ByteString;
import org.apache.ratis.thirdparty.io.grpc.netty.NettyChannelBuilder;

/** Sends the request of a candidate with an empty log, and prints whether the vote was granted. Arguments: HOST:PORT VOTER CANDIDATE TERM */
public class RequestVote {
  public static void main(String[] args) {
    var group = RaftGroupIdProto.newBuilder().setId(RaftGroupId.valueOf(new UUID(1, 1)).toByteString());
    var header = RaftRpcRequestProto.newBuilder()
        .setReplyId(ByteString.copyFromUtf8(args[1])).setRequestorId(ByteString.copyFromUtf8(args[2])).setRaftGroupId(group);
    var request = RequestVoteRequestProto.newBuilder().setServerRequest(header).setCandidateTerm(Long.parseLong(args[3])).build();
    var channel = NettyChannelBuilder.forTarget(args[0]).usePlaintext().build();
    var reply = RaftServerProtocolServiceGrpc.newBlockingStub(channel).withDeadlineAfter(60, TimeUnit.SECONDS).requestVote(request);
    System.out.println(reply.getServerReply().getSuccess());
    System.exit(0);
  }
}
