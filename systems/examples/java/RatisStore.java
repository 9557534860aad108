import java.io.File;
import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.StandardCopyOption;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.ratis.conf.RaftProperties;
import org.apache.ratis.proto.RaftProtos.RaftPeerRole;
import org.apache.ratis.protocol.*;
import org.apache.ratis.server.RaftServer;
import org.apache.ratis.server.protocol.TermIndex;
import org.apache.ratis.server.storage.FileInfo;
import org.apache.ratis.server.storage.RaftStorage;
import org.apache.ratis.statemachine.TransactionContext;
import org.apache.ratis.statemachine.impl.*;
import org.apache.ratis.thirdparty.com.google.protobuf.ByteString;
import org.apache.ratis.util.LifeCycle;
import org.apache.ratis.util.MD5FileUtil;

/** A key-value server on Apache Ratis. Arguments: NODE ADDRESS DATA n1=HOST:PORT,... [PROPERTY=VALUE...] */
public class RatisStore extends BaseStateMachine {
  static final RaftGroupId GROUP = RaftGroupId.valueOf(new UUID(1, 1));
  static final ClientId CLIENT = ClientId.randomId();
  /** Whether snapshots are written under their final name, as in Ratis' own examples. Only the MD5 file then marks one as complete. */
  static final boolean IN_PLACE = Boolean.getBoolean("snapshot.in-place");
  /** Whether this server joins an existing cluster. It then has no vote until its log says so. */
  static final boolean IS_JOINING = "existing".equals(System.getProperty("cluster.state"));

  final KeyValue state = new KeyValue();
  final SimpleStateMachineStorage files = new SimpleStateMachineStorage();
  final AtomicLong calls = new AtomicLong(), received = new AtomicLong(), written = new AtomicLong();

  @Override public SimpleStateMachineStorage getStateMachineStorage() { return files; }

  @Override public void initialize(RaftServer server, RaftGroupId group, RaftStorage storage) throws IOException {
    super.initialize(server, group, storage);
    files.init(storage);
    getLifeCycle().startAndTransition(this::load, IOException.class);
  }

  /** Ratis calls this for each chunk of a snapshot that it receives. */
  @Override public synchronized void pause() {
    if (getLifeCycle().compareAndTransition(LifeCycle.State.RUNNING, LifeCycle.State.PAUSING)) {
      getLifeCycle().transition(LifeCycle.State.PAUSED);
    }
  }

  @Override public synchronized void reinitialize() throws IOException {
    getLifeCycle().startAndTransition(this::load, IOException.class);
    received.incrementAndGet();
  }

  synchronized void load() throws IOException {
    var latest = files.loadLatestSnapshot();
    if (latest == null) return;
    state.load(latest.getFile().getPath().toFile());
    setLastAppliedTermIndex(latest.getTermIndex());
  }

  /** Syncs the file and its directory, so that a lost snapshot is never this wrapper's fault. */
  @Override public synchronized long takeSnapshot() throws IOException {
    // While it is paused, Ratis replaces the directory with a snapshot that it has received.
    if (getLifeCycleState() == LifeCycle.State.PAUSED) return org.apache.ratis.server.raftlog.RaftLog.INVALID_LOG_INDEX;
    TermIndex applied = getLastAppliedTermIndex();
    File file = files.getSnapshotFile(applied.getTerm(), applied.getIndex()), part = new File(file.getParentFile(), "part");
    state.save(IN_PLACE ? file : part);
    if (!IN_PLACE) Files.move(part.toPath(), file.toPath(), StandardCopyOption.ATOMIC_MOVE);
    var digest = MD5FileUtil.computeAndSaveMd5ForFile(file);
    try (var directory = FileChannel.open(file.getParentFile().toPath())) { directory.force(true); }
    files.updateLatestSnapshot(new SingleFileSnapshotInfo(new FileInfo(file.toPath(), digest), applied));
    written.incrementAndGet();
    return applied.getIndex();
  }

  @Override public synchronized CompletableFuture<Message> applyTransaction(TransactionContext transaction) {
    var entry = transaction.getLogEntry();
    var response = query(Message.valueOf(entry.getStateMachineLogEntry().getLogData()));
    updateLastAppliedTermIndex(entry.getTerm(), entry.getIndex());
    return response;
  }

  @Override public CompletableFuture<Message> query(Message request) {
    return CompletableFuture.completedFuture(Message.valueOf(state.apply(KeyValue.Request.decode(request.getContent().toByteArray()))));
  }

  String status(RaftServer.Division division) {
    var info = division.getInfo();
    var log = division.getRaftLog();
    return String.format(
        "{\"leads\":%b,\"leader\":%s,\"term\":%d,\"commit\":%d,\"applied\":%d,\"first\":%d,\"last\":%d,\"received\":%d,\"written\":%d}",
        info.isLeader(), info.getLeaderId() == null ? null : "\"" + info.getLeaderId() + '"', info.getCurrentTerm(),
        Math.max(0, log.getLastCommittedIndex()), Math.max(0, info.getLastAppliedIndex()),
        log.getStartIndex() < 0 ? log.getNextIndex() : log.getStartIndex(), Math.max(0, log.getNextIndex() - 1), received.get(), written.get());
  }

  /** Makes a peer a `voter` or a `listener`, or removes it for any other role. */
  boolean assign(RaftServer server, RaftPeer peer, String role) throws Exception {
    var current = server.getDivision(GROUP).getRaftConf();
    var voters = new ArrayList<>(current.getCurrentPeers());
    var listeners = new ArrayList<>(current.getCurrentPeers(RaftPeerRole.LISTENER));
    // This is a repeated request, and the peer has been promoted since.
    if (role.equals("listener") && voters.contains(peer)) return true;
    voters.remove(peer);
    listeners.remove(peer);
    if (role.equals("voter")) voters.add(peer);
    if (role.equals("listener")) listeners.add(asListener(peer));
    var members = SetConfigurationRequest.Arguments.newBuilder().setServersInNewConf(voters).setListenersInNewConf(listeners).build();
    var request = new SetConfigurationRequest(CLIENT, server.getId(), GROUP, calls.incrementAndGet(), members);
    return server.setConfigurationAsync(request).get(5, TimeUnit.SECONDS).isSuccess();
  }

  static RaftPeer peer(String id, String address) { return RaftPeer.newBuilder().setId(id).setAddress(address).build(); }

  static RaftPeer asListener(RaftPeer peer) { return RaftPeer.newBuilder(peer).setStartupRole(RaftPeerRole.LISTENER).build(); }

  String serve(RaftServer server, KeyValue.Request request) throws Exception {
    var division = server.getDivision(GROUP);
    if (request.operation().equals("status")) return status(division);
    if (request.operation().equals("members")) {
      return division.getRaftConf().getAllPeers().stream().map(peer -> "\"" + peer.getId() + '"').toList().toString();
    }
    if (request.operation().equals("assign")) {
      return assign(server, peer(request.key(), request.value()), request.old()) ? "null" : KeyValue.REFUSED;
    }
    if (request.operation().equals("transfer")) {
      var target = RaftPeerId.valueOf(request.key());
      var reply = server.transferLeadership(new TransferLeadershipRequest(CLIENT, server.getId(), GROUP, calls.incrementAndGet(), target, 1500));
      return reply.isSuccess() ? "null" : KeyValue.REFUSED;
    }
    if (request.operation().equals("snapshot")) {
      var reply = server.snapshotManagement(SnapshotManagementRequest.newCreate(CLIENT, server.getId(), GROUP, calls.incrementAndGet(), 1500));
      return reply.isSuccess() ? "null" : KeyValue.REFUSED;
    }
    if (!request.isRead() && !division.getInfo().isLeader()) return KeyValue.REFUSED;
    // With Netty, a follower cannot ask its leader for a read index.
    boolean isFollowing = !division.getInfo().isLeader() && division.getInfo().getLeaderId() != null;
    if (isFollowing && server.getRpcType().name().equals("NETTY")) return KeyValue.REFUSED;
    var reply = server.submitClientRequestAsync(RaftClientRequest.newBuilder()
        .setClientId(CLIENT).setServerId(server.getId()).setGroupId(GROUP).setCallId(calls.incrementAndGet())
        .setMessage(Message.valueOf(ByteString.copyFrom(request.encode())))
        .setType(request.isRead() ? RaftClientRequest.readRequestType() : RaftClientRequest.writeRequestType())
        .build()).get(2, TimeUnit.SECONDS);
    // The outcome is unknown: a leader that steps down also replies NotLeader to requests that are in its log.
    if (!reply.isSuccess()) throw new IOException(reply.getException());
    return reply.getMessage().getContent().toStringUtf8();
  }

  public static void main(String[] args) throws Exception {
    KeyValue.exitWithMainThread();
    var properties = new RaftProperties();
    properties.set("raft.rpc.type", System.getProperty("raft.rpc.type", "GRPC"));
    properties.set("raft.server.storage.dir", args[2]);
    properties.set("raft.grpc.server.host", args[1]);
    properties.set("raft.grpc.server.port", "9000");
    for (int i = 4; i < args.length; i++) properties.set(args[i].split("=")[0], args[i].split("=")[1]);
    var peers = Arrays.stream(args[3].split(","))
        .map(peer -> peer(peer.split("=")[0], peer.split("=")[1]))
        .map(peer -> IS_JOINING && peer.getId().toString().equals(args[0]) ? asListener(peer) : peer).toList();
    var store = new RatisStore();
    var server = RaftServer.newBuilder().setServerId(RaftPeerId.valueOf(args[0])).setGroup(RaftGroup.valueOf(GROUP, peers))
        .setProperties(properties).setStateMachine(store).setOption(RaftStorage.StartupOption.RECOVER).build();
    server.start();
    store.state.listen(args[1], request -> store.serve(server, request));
    while (server.getDivision(GROUP).getInfo().isAlive()) Thread.sleep(200);
    throw new IllegalStateException("Ratis has closed its server");
  }
}
