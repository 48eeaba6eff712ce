package org.apache.flink.table.annotation;

import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;

/** Declares one parameter. */
@Retention(RetentionPolicy.RUNTIME)
public @interface ArgumentHint {
    DataTypeHint type() default @DataTypeHint;
}
