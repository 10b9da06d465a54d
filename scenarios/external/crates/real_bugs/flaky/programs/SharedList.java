// Two threads add to an ArrayList. After github.com/apache/samza/pull/851.
import java.util.*;

public class SharedList extends Thread {
    static List<Integer> restored = new ArrayList<>();

    public void run() {
        for (int i = 0; i < 500; i++) restored.add(i);
    }

    public static void main(String[] arguments) throws Exception {
        if (arguments.length > 0) restored = Collections.synchronizedList(restored);
        Thread[] threads = {new SharedList(), new SharedList()};
        for (Thread thread : threads) thread.start();
        for (Thread thread : threads) thread.join();
        System.exit(restored.size() == 1000 && !restored.contains(null) ? 0 : 1);
    }
}
