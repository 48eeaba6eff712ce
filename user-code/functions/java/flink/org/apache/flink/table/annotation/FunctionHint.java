package org.apache.flink.table.annotation;

import java.lang.annotation.Repeatable;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;

/** Declares the parameters or the result of a method, or of all methods of a class. */
@Retention(RetentionPolicy.RUNTIME)
@Repeatable(FunctionHints.class)
public @interface FunctionHint {
    DataTypeHint[] input() default @DataTypeHint;

    ArgumentHint[] argument() default {};

    ArgumentHint[] arguments() default {};

    boolean isVarArgs() default false;

    DataTypeHint output() default @DataTypeHint;
}
