package thalweg;

import java.lang.invoke.MethodType;
import java.lang.reflect.Array;
import java.lang.reflect.GenericArrayType;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.lang.reflect.TypeVariable;
import java.lang.reflect.WildcardType;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.Map;

/** A class with its type arguments, in which no type variable is left. */
final class JavaType {
    static final JavaType OBJECT = new JavaType(Object.class);

    final Class<?> raw;
    /** For an array, its component. */
    private final JavaType[] arguments;

    private JavaType(Class<?> raw, JavaType... arguments) {
        this.raw = raw;
        this.arguments = arguments;
    }

    static JavaType of(Class<?> raw) {
        return of(raw, Collections.emptyMap());
    }

    static Class<?> boxed(Class<?> type) {
        return MethodType.methodType(type).wrap().returnType();
    }

    JavaType argument(int position) {
        return position < arguments.length ? arguments[position] : OBJECT;
    }

    /** Resolves the type of a field, a parameter or a result that this class declares or inherits. */
    JavaType resolve(Type member) {
        Map<Type, JavaType> variables = new HashMap<>();
        for (JavaType type = this; type.raw.getSuperclass() != null; ) {
            Type[] parameters = type.raw.getTypeParameters();
            for (int at = 0; at < Math.min(parameters.length, type.arguments.length); at++) {
                variables.put(parameters[at], type.arguments[at]);
            }
            type = of(type.raw.getGenericSuperclass(), variables);
        }
        return of(member, variables);
    }

    private static JavaType of(Type type, Map<Type, JavaType> variables) {
        if (type instanceof ParameterizedType) {
            ParameterizedType generic = (ParameterizedType) type;
            JavaType[] arguments = Arrays.stream(generic.getActualTypeArguments())
                    .map(argument -> of(argument, variables))
                    .toArray(JavaType[]::new);
            return new JavaType((Class<?>) generic.getRawType(), arguments);
        }
        if (type instanceof GenericArrayType) {
            JavaType component = of(((GenericArrayType) type).getGenericComponentType(), variables);
            return new JavaType(Array.newInstance(component.raw, 0).getClass(), component);
        }
        if (type instanceof WildcardType) {
            return of(((WildcardType) type).getUpperBounds()[0], variables);
        }
        if (type instanceof TypeVariable) {
            Type bound = ((TypeVariable<?>) type).getBounds()[0];
            return variables.getOrDefault(type, bound instanceof Class ? of((Class<?>) bound) : OBJECT);
        }
        Class<?> raw = (Class<?>) type;
        return raw.isArray() ? new JavaType(raw, of(raw.getComponentType())) : new JavaType(raw);
    }

    @Override
    public String toString() {
        return raw.getTypeName();
    }
}
