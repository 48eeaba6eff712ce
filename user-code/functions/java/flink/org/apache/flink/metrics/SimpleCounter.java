package org.apache.flink.metrics;

/** A counter for one thread. */
public class SimpleCounter implements Counter {
    private long total;

    public void inc() {
        inc(1);
    }

    public void inc(long amount) {
        total += amount;
    }

    public void dec() {
        inc(-1);
    }

    public void dec(long amount) {
        inc(-amount);
    }

    public long getCount() {
        return total;
    }
}
