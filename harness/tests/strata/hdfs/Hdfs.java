import java.io.File;
import java.util.Scanner;
import org.apache.hadoop.hdfs.HdfsConfiguration;
import org.apache.hadoop.hdfs.MiniDFSCluster;
import org.apache.hadoop.hdfs.MiniDFSNNTopology;

/**
 * Two name nodes and two data nodes on loopback. Arguments: an RPC and an HTTP port for each name node. Takes an order a line, says
 * "ready" before each, and ends with its input.
 */
public class Hdfs {
    public static void main(String[] ports) {
        try {
            serve(ports);
        } catch (Throwable error) {
            error.printStackTrace();
        }
        Runtime.getRuntime().halt(0);
    }

    static void serve(String[] ports) throws Exception {
        var conf = new HdfsConfiguration();
        conf.set("dfs.replication", "2");
        // So that listings have several pages.
        conf.set("dfs.ls.limit", "3");
        conf.set("dfs.client.failover.proxy.provider.ha", "org.apache.hadoop.hdfs.server.namenode.ha.ConfiguredFailoverProxyProvider");
        var service = new MiniDFSNNTopology.NSConf("ha");
        for (int node = 0; node < 2; node++) {
            service.addNN(new MiniDFSNNTopology.NNConf("nn" + node)
                .setIpcPort(Integer.parseInt(ports[2 * node]))
                .setHttpPort(Integer.parseInt(ports[2 * node + 1])));
        }
        var cluster = new MiniDFSCluster.Builder(conf, new File("data").getAbsoluteFile())
            .nnTopology(new MiniDFSNNTopology().addNameservice(service))
            .numDataNodes(2)
            .build();
        cluster.transitionToActive(0);
        cluster.waitActive();
        System.out.println("ready");
        for (var orders = new Scanner(System.in); orders.hasNextLine(); System.out.println("ready")) {
            switch (orders.nextLine()) {
                case "stop a data node" -> cluster.stopDataNode(0);
                case "fail over" -> {
                    cluster.transitionToStandby(0);
                    cluster.transitionToActive(1);
                }
                default -> throw new IllegalArgumentException("no such order");
            }
        }
    }
}
