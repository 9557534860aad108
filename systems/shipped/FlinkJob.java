import java.io.File;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.util.List;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.serialization.SimpleStringEncoder;
import org.apache.flink.api.common.state.ListState;
import org.apache.flink.api.common.state.ListStateDescriptor;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.connector.file.sink.FileSink;
import org.apache.flink.core.fs.Path;
import org.apache.flink.runtime.state.FunctionInitializationContext;
import org.apache.flink.runtime.state.FunctionSnapshotContext;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.filesystem.bucketassigners.BasePathBucketAssigner;
import org.apache.flink.streaming.api.functions.sink.filesystem.rollingpolicies.OnCheckpointRollingPolicy;
import org.apache.flink.streaming.api.functions.sink.legacy.SinkFunction;
import org.apache.flink.streaming.api.functions.source.legacy.SourceFunction;

/**
 * Applies the requests of a file to keyed state, and writes a response for each. Arguments: that file, the response directory,
 * the guarantee.
 *
 * <p>A request is a line of key, id, operation and values; a response is a line of id and value. Tabs separate them, values are JSON.
 */
public class FlinkJob {
    public static void main(String[] args) throws Exception {
        String input = args[0], output = args[1], guarantee = args[2];
        var job = StreamExecutionEnvironment.getExecutionEnvironment();
        var answers = job.addSource(new Requests(input, !guarantee.equals("at-most-once")))
                .keyBy(request -> request.split("\t", 2)[0], Types.STRING)
                .map(new Apply());
        if (guarantee.equals("exactly-once")) {
            answers.sinkTo(FileSink.forRowFormat(new Path(output), new SimpleStringEncoder<String>())
                    .withBucketAssigner(new BasePathBucketAssigner<>())
                    .withRollingPolicy(OnCheckpointRollingPolicy.build())
                    .build());
        } else {
            answers.addSink(new DirectSink(output + "/direct"));
        }
        job.execute("shakedown");
    }

    /** Follows a growing file: from the position of the last checkpoint if it replays, else from its end, as with a socket. */
    static class Requests implements SourceFunction<String>, CheckpointedFunction {
        private final String path;
        private final boolean replays;
        private transient ListState<Long> checkpointed;
        private long position;
        private volatile boolean cancelled;

        Requests(String path, boolean replays) {
            this.path = path;
            this.replays = replays;
        }

        @Override
        public void initializeState(FunctionInitializationContext context) throws Exception {
            checkpointed = context.getOperatorStateStore().getListState(new ListStateDescriptor<>("position", Types.LONG));
            checkpointed.get().forEach(saved -> position = saved);
        }

        @Override
        public void snapshotState(FunctionSnapshotContext context) throws Exception {
            checkpointed.update(List.of(position));
        }

        @Override
        public void run(SourceContext<String> context) throws Exception {
            try (var file = new RandomAccessFile(path, "rw")) {
                long skipped = replays ? firstRetainedOffset() : file.length();
                byte[] buffer = new byte[4 << 20];
                while (!cancelled) {
                    file.seek(position);
                    String text = new String(buffer, 0, Math.max(file.read(buffer), 0), StandardCharsets.US_ASCII);
                    synchronized (context.getCheckpointLock()) {
                        // The last line may be half written.
                        text.substring(0, text.lastIndexOf('\n') + 1).lines().forEach(line -> {
                            position += line.length() + 1;
                            if (position > skipped) {
                                context.collect(line);
                            }
                        });
                    }
                    Thread.sleep(20);
                }
            }
        }

        /** Returns the offset below which a restore has dropped all requests; see flink.py. */
        private long firstRetainedOffset() throws IOException {
            var start = new File(path + ".start");
            return start.exists() ? Long.parseLong(Files.readString(start.toPath())) : 0;
        }

        @Override
        public void cancel() {
            cancelled = true;
        }
    }

    static class Apply extends RichMapFunction<String, String> {
        private transient ValueState<String> state;

        @Override
        public void open(OpenContext context) {
            state = getRuntimeContext().getState(new ValueStateDescriptor<>("value", Types.STRING));
        }

        @Override
        public String map(String request) throws IOException {
            String[] words = request.split("\t");
            String held = state.value();
            return words[1] + "\t" + switch (words[2]) {
                case "read" -> String.valueOf(held);
                case "list" -> held == null ? "[]" : "[" + held + "]";
                case "write" -> set(words[3]);
                case "append" -> set(held == null ? words[3] : held + "," + words[3]);
                case "cas" -> String.valueOf(held).equals(words[3]) ? set(words[4]) : "false";
                default -> throw new IllegalArgumentException(request);
            };
        }

        private String set(String value) throws IOException {
            state.update(value);
            return "true";
        }
    }

    /** Takes no part in checkpoints. */
    static class DirectSink implements SinkFunction<String> {
        private final String path;

        DirectSink(String path) {
            this.path = path;
        }

        @Override
        public void invoke(String answer, Context context) throws IOException {
            try (var file = new FileOutputStream(path, true)) {
                file.write((answer + "\n").getBytes(StandardCharsets.US_ASCII));
            }
        }
    }
}
