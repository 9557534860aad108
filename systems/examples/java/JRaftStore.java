import com.alipay.sofa.jraft.*;
import com.alipay.sofa.jraft.conf.Configuration;
import com.alipay.sofa.jraft.core.StateMachineAdapter;
import com.alipay.sofa.jraft.entity.PeerId;
import com.alipay.sofa.jraft.entity.Task;
import com.alipay.sofa.jraft.error.RaftError;
import com.alipay.sofa.jraft.error.RaftException;
import com.alipay.sofa.jraft.option.NodeOptions;
import com.alipay.sofa.jraft.rpc.RaftRpcServerFactory;
import com.alipay.sofa.jraft.rpc.impl.BoltRpcServer;
import com.alipay.sofa.jraft.storage.snapshot.SnapshotReader;
import com.alipay.sofa.jraft.storage.snapshot.SnapshotWriter;
import java.io.File;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;

/** A key-value server on SOFAJRaft. Arguments: ADDRESS DATA HOST:PORT,... SECONDS-BETWEEN-SNAPSHOTS */
public class JRaftStore extends StateMachineAdapter {
  static class Response extends CompletableFuture<String> implements Closure {
    /** Called only for failures, whose outcome is unknown. */
    @Override public void run(Status status) { completeExceptionally(new IOException(status.toString())); }
  }

  final KeyValue state = new KeyValue();
  final AtomicLong received = new AtomicLong(), written = new AtomicLong();
  volatile Node node;

  @Override public void onApply(Iterator entries) {
    for (; entries.hasNext(); entries.next()) {
      byte[] data = new byte[entries.getData().remaining()];
      entries.getData().duplicate().get(data);
      String result = state.apply(KeyValue.Request.decode(data));
      if (entries.done() instanceof Response response) response.complete(result);
    }
  }

  @Override public void onSnapshotSave(SnapshotWriter writer, Closure done) {
    try {
      state.save(new File(writer.getPath(), "data"));
      if (!writer.addFile("data")) throw new IOException("cannot add the file to the snapshot");
    } catch (IOException error) {
      done.run(new Status(RaftError.EIO, "%s", error));
      return;
    }
    written.incrementAndGet();
    done.run(Status.OK());
  }

  @Override public boolean onSnapshotLoad(SnapshotReader reader) {
    try {
      state.load(new File(reader.getPath(), "data"));
    } catch (IOException error) {
      error.printStackTrace();
      return false;
    }
    if (node != null) received.incrementAndGet();
    return true;
  }

  /** A node stops for good after an error, and has to be restarted. */
  @Override public void onError(RaftException error) {
    error.printStackTrace();
    Runtime.getRuntime().halt(1);
  }

  String serve(KeyValue.Request request) throws Exception {
    if (request.operation().equals("status")) {
      var leader = node.getLeaderId();
      return String.format("{\"leads\":%b,\"id\":\"%s\",\"leader\":%s,\"commit\":%d,\"applied\":%d,\"last\":%d,\"received\":%d,\"written\":%d}",
          node.isLeader(), node.getNodeId().getPeerId(), leader == null ? null : "\"" + leader + '"', node.getLastCommittedIndex(),
          node.getLastAppliedLogIndex(), node.getLastLogIndex(), received.get(), written.get());
    }
    if (request.operation().equals("ready")) return node.getLeaderId() == null ? KeyValue.REFUSED : "null";
    if (request.operation().equals("snapshot")) {
      var status = new CompletableFuture<Status>();
      node.snapshot(status::complete);
      return status.get(2, TimeUnit.SECONDS).isOk() ? "null" : KeyValue.REFUSED;
    }
    if (!node.isLeader()) return KeyValue.REFUSED;
    if (request.operation().equals("transfer")) {
      return node.transferLeadershipTo(PeerId.parsePeer(request.key())).isOk() ? "null" : KeyValue.REFUSED;
    }
    // Reads go through the log, too.
    var response = new Response();
    node.apply(new Task(ByteBuffer.wrap(request.encode()), response));
    return response.get(2, TimeUnit.SECONDS);
  }

  public static void main(String[] args) throws Exception {
    KeyValue.exitWithMainThread();
    var store = new JRaftStore();
    var members = new Configuration();
    members.parse(args[2]);
    var options = new NodeOptions();
    options.setFsm(store);
    options.setInitialConf(members);
    options.setLogUri(args[1] + "/log");
    options.setRaftMetaUri(args[1] + "/meta");
    options.setSnapshotUri(args[1] + "/snapshot");
    options.setSnapshotIntervalSecs(Integer.parseInt(args[3]));
    options.setElectionTimeoutMs(500);
    // The default does not sync the term and the vote.
    options.getRaftOptions().setSyncMeta(true);
    // By default, the server listens on all addresses.
    var rpc = new BoltRpcServer(new com.alipay.remoting.rpc.RpcServer(args[0], 9000, true));
    RaftRpcServerFactory.addRaftRequestProcessors(rpc);
    store.node = new RaftGroupService("store", new PeerId(args[0], 9000), options, rpc).start();
    store.state.listen(args[0], store::serve);
  }
}
