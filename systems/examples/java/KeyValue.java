import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.*;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.TreeMap;
import java.util.concurrent.Executors;

/**
 * The state and the HTTP interface that the Java examples share. Each example adds only its Raft library.
 *
 * <p>A request is {@code POST /OPERATION/KEY/OLD}, with the value as its body. Status 409 means that it did not take effect and
 * never will, and 504 that its outcome is unknown.
 */
final class KeyValue {
  static final String REFUSED = "refused";

  record Request(String operation, String key, String old, String value) {
    boolean isRead() { return operation.equals("read") || operation.equals("list"); }

    byte[] encode() { return String.join("\n", operation, key, old, value).getBytes(StandardCharsets.UTF_8); }

    static Request decode(byte[] bytes) {
      String[] fields = new String(bytes, StandardCharsets.UTF_8).split("\n", 4);
      return new Request(fields[0], fields[1], fields[2], fields[3]);
    }
  }

  interface Replica {
    /** Returns JSON or {@link #REFUSED}. An exception means that the outcome is unknown. */
    String serve(Request request) throws Exception;
  }

  /** Values are JSON. A list is stored without its brackets. */
  private HashMap<String, String> values = new HashMap<>();

  synchronized String apply(Request request) {
    String key = request.key(), value = '"' + request.value() + '"';
    switch (request.operation()) {
      case "read", "own-read": return values.getOrDefault(key, "null");
      case "list", "own-list": return "[" + values.getOrDefault(key, "") + "]";
      case "cas": return values.replace(key, '"' + request.old() + '"', value) ? "null" : REFUSED;
      case "append": values.merge(key, value, (list, element) -> list + "," + element); return "null";
      case "write": values.put(key, value); return "null";
      case "delete": values.remove(key); return "null";
      case "own-digest": return String.format("\"%d keys, hash %x\"", values.size(), new TreeMap<>(values).toString().hashCode());
      default: return REFUSED;
    }
  }

  synchronized void save(OutputStream out) throws IOException {
    var objects = new DataOutputStream(new BufferedOutputStream(out, 1 << 16));
    objects.writeInt(values.size());
    for (var entry : values.entrySet()) {
      objects.writeUTF(entry.getKey());
      byte[] value = entry.getValue().getBytes(StandardCharsets.UTF_8);
      objects.writeInt(value.length);
      objects.write(value);
    }
    objects.flush();
  }

  /** Writes the state to a file, and syncs it. */
  void save(File file) throws IOException {
    try (var out = new FileOutputStream(file)) {
      save(out);
      out.getFD().sync();
    }
  }

  synchronized void load(DataInput in) throws IOException {
    var loaded = new HashMap<String, String>();
    for (int left = in.readInt(); left > 0; left--) {
      String key = in.readUTF();
      byte[] value = new byte[in.readInt()];
      in.readFully(value);
      loaded.put(key, new String(value, StandardCharsets.UTF_8));
    }
    values = loaded;
  }

  void load(File file) throws IOException {
    System.err.println("loading " + file + ", " + file.length() + " bytes");
    try (var in = new DataInputStream(new BufferedInputStream(new FileInputStream(file)))) {
      load(in);
    }
  }

  /** Serves clients on port 8080. Operations that begin with {@code own-} read this copy, without the replica. */
  void listen(String address, Replica replica) throws IOException {
    var http = HttpServer.create(new InetSocketAddress(address, 8080), 256);
    http.setExecutor(Executors.newCachedThreadPool());
    http.createContext("/", exchange -> {
      String[] path = (exchange.getRequestURI().getPath() + "//").split("/", -1);
      var request = new Request(path[1], path[2], path[3], new String(exchange.getRequestBody().readAllBytes(), StandardCharsets.UTF_8));
      try {
        String body = request.operation().startsWith("own-") ? apply(request) : replica.serve(request);
        respond(exchange, body.equals(REFUSED) ? 409 : 200, body);
      } catch (Exception error) {
        respond(exchange, 504, error.toString());
      }
    });
    http.start();
  }

  private static void respond(HttpExchange exchange, int status, String body) throws IOException {
    byte[] bytes = body.getBytes(StandardCharsets.UTF_8);
    exchange.sendResponseHeaders(status, bytes.length);
    try (var out = exchange.getResponseBody()) { out.write(bytes); }
  }

  /** Makes an exception in {@code main} end the process, which the library's threads would otherwise keep alive. */
  static void exitWithMainThread() {
    Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    });
  }
}
