package org.apache.flink.api.java.tuple;

import java.io.Serializable;
import java.util.Arrays;
import java.util.List;

/** A POJO with three fields. */
public class Tuple3<A, B, C> implements Serializable {
    private static final long serialVersionUID = 1;

    public A f0;
    public B f1;
    public C f2;

    public Tuple3() {}

    public Tuple3(A f0, B f1, C f2) {
        this.f0 = f0;
        this.f1 = f1;
        this.f2 = f2;
    }

    public static <A, B, C> Tuple3<A, B, C> of(A f0, B f1, C f2) {
        return new Tuple3<>(f0, f1, f2);
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Tuple3 && fields().equals(((Tuple3<?, ?, ?>) other).fields());
    }

    @Override
    public int hashCode() {
        return fields().hashCode();
    }

    @Override
    public String toString() {
        return "(" + f0 + "," + f1 + "," + f2 + ")";
    }

    private List<Object> fields() {
        return Arrays.asList(f0, f1, f2);
    }
}
