package org.apache.flink.api.java.tuple;

import java.io.Serializable;
import java.util.Arrays;
import java.util.List;

/** A POJO with two fields. */
public class Tuple2<A, B> implements Serializable {
    private static final long serialVersionUID = 1;

    public A f0;
    public B f1;

    public Tuple2() {}

    public Tuple2(A f0, B f1) {
        this.f0 = f0;
        this.f1 = f1;
    }

    public static <A, B> Tuple2<A, B> of(A f0, B f1) {
        return new Tuple2<>(f0, f1);
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Tuple2 && fields().equals(((Tuple2<?, ?>) other).fields());
    }

    @Override
    public int hashCode() {
        return fields().hashCode();
    }

    @Override
    public String toString() {
        return "(" + f0 + "," + f1 + ")";
    }

    private List<Object> fields() {
        return Arrays.asList(f0, f1);
    }
}
