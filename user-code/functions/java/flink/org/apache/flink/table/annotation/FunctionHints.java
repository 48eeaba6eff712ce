package org.apache.flink.table.annotation;

import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;

/** Holds repeated hints. */
@Retention(RetentionPolicy.RUNTIME)
public @interface FunctionHints {
    FunctionHint[] value();
}
