package thalweg;

import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Parameter;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.flink.table.annotation.ArgumentHint;
import org.apache.flink.table.annotation.DataTypeHint;
import org.apache.flink.table.annotation.FunctionHint;
import org.apache.flink.table.annotation.InputGroup;
import org.apache.flink.table.functions.AggregateFunction;
import org.apache.flink.table.functions.ScalarFunction;
import org.apache.flink.table.functions.TableFunction;

/** One signature of a function, with the method that implements it. It follows from the method and the hints. */
final class Overload {
    private static final String ANY = "ANY";
    private static final Comparator<Overload> MOST_SPECIFIC_FIRST = Comparator
            .<Overload>comparingInt(overload -> Collections.frequency(overload.parameters, ANY))
            .thenComparing(overload -> overload.isVariadic)
            // Of `eval(int)` and `eval(Integer)`, only the second takes NULL.
            .thenComparingLong(overload -> overload.javaTypes.stream().filter(it -> it.raw.isPrimitive()).count())
            .thenComparing(overload -> overload.method.toString());

    final Method method;
    final List<String> parameters = new ArrayList<>();
    final boolean isVariadic;
    final String result;
    /** The types of the method's parameters without the accumulator, and with the component of varargs. */
    private final List<JavaType> javaTypes = new ArrayList<>();
    /** One for each of `parameters`, or null. */
    private final List<DataTypeHint> hints = new ArrayList<>();

    /** Returns the overloads of a function's class, in an order that is the same in every JVM. */
    static List<Overload> all(Class<?> function) {
        String name = AggregateFunction.class.isAssignableFrom(function) ? "accumulate" : "eval";
        List<Overload> all = new ArrayList<>();
        for (Method method : methods(function, name)) {
            try {
                all.addAll(of(function, method));
            } catch (Invalid invalid) {
                throw invalid.in(describe(method));
            }
        }
        if (all.isEmpty()) {
            throw new Invalid("class `%s` has no public method `%s`", function.getName(), name);
        }
        all.sort(MOST_SPECIFIC_FIRST);
        return all;
    }

    /** Returns the public methods with a name, also those that a bridge method hides from `getMethods`. */
    static List<Method> methods(Class<?> function, String name) {
        Map<String, Method> byParameters = new LinkedHashMap<>();
        JavaType type = JavaType.of(function);
        for (Class<?> owner : hierarchy(function)) {
            for (Method method : owner.getDeclaredMethods()) {
                if (method.getName().equals(name) && Modifier.isPublic(method.getModifiers()) && !method.isBridge()) {
                    method.setAccessible(true);
                    Object[] types = Arrays.stream(method.getGenericParameterTypes()).map(type::resolve).toArray();
                    byParameters.putIfAbsent(Arrays.toString(types), method);
                }
            }
        }
        return new ArrayList<>(byParameters.values());
    }

    static List<Class<?>> hierarchy(Class<?> type) {
        List<Class<?>> classes = new ArrayList<>();
        for (Class<?> owner = type; owner != Object.class && owner != null; owner = owner.getSuperclass()) {
            classes.add(owner);
        }
        return classes;
    }

    static String describe(Method method) {
        return Arrays.stream(method.getParameterTypes())
                .map(Class::getSimpleName)
                .collect(Collectors.joining(", ", "`" + method.getName() + "(", ")`"));
    }

    /** Returns the type in which the method takes an argument of a call. */
    JavaType javaType(int argument) {
        JavaType declared = javaTypes.get(Math.min(argument, javaTypes.size() - 1));
        JavaType bridged = TypeExtractor.bridged(declared, hints.get(Math.min(argument, hints.size() - 1)));
        boolean fits = !declared.raw.isPrimitive() && declared.raw.isAssignableFrom(JavaType.boxed(bridged.raw));
        return fits ? bridged : declared;
    }

    /** Returns whether the result is a row. Any other result of a table function is its only column. */
    boolean returnsRow() {
        return result.matches("(?is)\\s*ROW\\s*[<(].*[>)]\\s*((NOT\\s+)?NULL\\s*)?");
    }

    /**
     * A hint with input and output is an overload. A hint with only one of them applies to every overload, and
     * what no hint declares comes from the method.
     */
    private static List<Overload> of(Class<?> function, Method method) {
        List<FunctionHint> hints = new ArrayList<>(Arrays.asList(method.getAnnotationsByType(FunctionHint.class)));
        for (Class<?> owner : hierarchy(function)) {
            Collections.addAll(hints, owner.getDeclaredAnnotationsByType(FunctionHint.class));
        }
        DataTypeHint commonOutput = hints.stream()
                .sorted(Comparator.comparing(hint -> input(hint) != null))
                .map(FunctionHint::output)
                .filter(output -> !isDefault(output))
                .findFirst()
                .orElse(null);
        List<Overload> overloads = new ArrayList<>();
        for (FunctionHint hint : hints) {
            if (input(hint) != null) {
                DataTypeHint output = isDefault(hint.output()) ? commonOutput : hint.output();
                overloads.add(new Overload(function, method, hint, output));
            }
        }
        if (overloads.isEmpty()) {
            overloads.add(new Overload(function, method, null, commonOutput));
        }
        return overloads;
    }

    private Overload(Class<?> function, Method method, FunctionHint input, DataTypeHint output) {
        this.method = method;
        JavaType owner = JavaType.of(function);
        Parameter[] declared = method.getParameters();
        int first = AggregateFunction.class.isAssignableFrom(function) ? 1 : 0;
        if (declared.length < first) {
            throw new Invalid("the first parameter must be the accumulator");
        }
        for (int at = first; at < declared.length; at++) {
            JavaType type = owner.resolve(declared[at].getParameterizedType());
            javaTypes.add(declared[at].isVarArgs() ? type.argument(0) : type);
            if (input == null) {
                ArgumentHint argument = declared[at].getAnnotation(ArgumentHint.class);
                hints.add(argument == null ? declared[at].getAnnotation(DataTypeHint.class) : argument.type());
            }
        }
        isVariadic = input == null ? method.isVarArgs() : input.isVarArgs();
        if (input != null) {
            Collections.addAll(hints, input(input));
            int fixed = hints.size() - (isVariadic ? 1 : 0);
            if (method.isVarArgs() ? fixed < javaTypes.size() - 1 : isVariadic || fixed != javaTypes.size()) {
                throw new Invalid("it cannot take the %d arguments of a `@FunctionHint`", hints.size());
            }
        }
        for (DataTypeHint hint : hints) {
            JavaType type = javaTypes.get(Math.min(parameters.size(), javaTypes.size() - 1));
            boolean isAny = hint != null && hint.inputGroup() == InputGroup.ANY;
            String text = isAny ? ANY : TypeExtractor.extract(type, hint);
            // The hint of varargs may name the whole array.
            boolean isWhole = input == null && isVariadic && parameters.size() == hints.size() - 1
                    && hint != null && !hint.value().isEmpty();
            parameters.add(isWhole ? text.replaceFirst("(?is)^\\s*ARRAY\\s*<(.*)>\\s*$", "$1") : text);
        }
        result = result(owner, method, output);
    }

    private static String result(JavaType function, Method method, DataTypeHint output) {
        DataTypeHint hint = output == null ? method.getAnnotation(DataTypeHint.class) : output;
        if (ScalarFunction.class.isAssignableFrom(function.raw)) {
            return TypeExtractor.extract(function.resolve(method.getGenericReturnType()), hint);
        }
        for (Class<?> owner : hierarchy(function.raw)) {
            hint = hint == null ? owner.getAnnotation(DataTypeHint.class) : hint;
        }
        boolean isTable = TableFunction.class.isAssignableFrom(function.raw);
        Class<?> base = isTable ? TableFunction.class : AggregateFunction.class;
        return TypeExtractor.extract(function.resolve(base.getTypeParameters()[0]), hint);
    }

    /** Returns null if the hint says nothing about the input. */
    private static DataTypeHint[] input(FunctionHint hint) {
        DataTypeHint[] arguments = Stream.concat(Arrays.stream(hint.arguments()), Arrays.stream(hint.argument()))
                .map(ArgumentHint::type)
                .toArray(DataTypeHint[]::new);
        if (arguments.length > 0) {
            return arguments;
        }
        return hint.input().length == 1 && isDefault(hint.input()[0]) ? null : hint.input();
    }

    private static boolean isDefault(DataTypeHint hint) {
        return hint.value().isEmpty() && hint.bridgedTo() == void.class && hint.inputGroup() == InputGroup.UNKNOWN
                && hint.defaultDecimalPrecision() < 0 && hint.defaultSecondPrecision() < 0;
    }
}
