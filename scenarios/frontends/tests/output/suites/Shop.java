/** Ends with the error that BUG names. */
public class Shop {
    static final String VALUE = System.getenv("VALUE");

    static void pay() { Integer.parseInt("x" + VALUE); }

    static void ship() { throw new IllegalStateException("order " + VALUE + " is lost"); }

    static void wrapped(Runnable step) {
        try {
            step.run();
        } catch (RuntimeException error) {
            error.addSuppressed(new RuntimeException("not closed", new Error("busy")));
            throw new RuntimeException("the worker failed", error);
        }
    }

    public static void main(String[] arguments) {
        switch (System.getenv("BUG")) {
            case "plain" -> ship();
            case "wrapped-pay" -> wrapped(Shop::pay);
            case "wrapped-ship" -> wrapped(() -> wrapped(Shop::ship));
            default -> {
                new IllegalStateException("trying again").printStackTrace();
                System.err.println("error: entry " + VALUE + " is stale");
                System.exit(1);
            }
        }
    }
}
