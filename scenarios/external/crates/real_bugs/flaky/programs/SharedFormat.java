// Two threads use one SimpleDateFormat. After github.com/SUSE/salt-netapi-client/pull/106.
import java.text.SimpleDateFormat;
import java.util.Date;

public class SharedFormat {
    public static void main(String[] arguments) {
        SimpleDateFormat shared = new SimpleDateFormat("yyyy-MM-dd");
        for (Date date : new Date[] {new Date(0), new Date(1L << 40)}) {
            SimpleDateFormat own = new SimpleDateFormat("yyyy-MM-dd");
            SimpleDateFormat used = arguments.length > 0 ? own : shared;
            String expected = own.format(date);
            new Thread(() -> {
                for (int i = 0; i < 100; i++) if (!used.format(date).equals(expected)) System.exit(1);
            }).start();
        }
    }
}
