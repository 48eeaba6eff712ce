package thalweg;

import java.lang.invoke.MethodType;
import java.lang.reflect.Constructor;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Parameter;
import java.lang.reflect.UndeclaredThrowableException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.stream.Collectors;

/** A user's class whose fields are the fields of a `ROW`, or of an accumulator. */
final class Pojo {
    private static final Map<Class<?>, Pojo> KNOWN = new HashMap<>();

    /** In Flink's order: that of the constructor which takes them all, or else alphabetical. */
    final Map<String, Field> fields = new LinkedHashMap<>();
    /** Takes all fields or none. */
    private final Constructor<?> constructor;
    /** By the name of the field. As in Flink, a public field has neither. */
    private final Map<String, Method> getters = new HashMap<>();
    private final Map<String, Method> setters = new HashMap<>();

    /** Returns null for a class that is no POJO. */
    static Pojo of(Class<?> type) {
        if (!KNOWN.containsKey(type)) {
            KNOWN.put(type, inspect(type));
        }
        return KNOWN.get(type);
    }

    private Pojo(List<Field> ordered, Constructor<?> constructor) {
        for (Field field : ordered) {
            field.setAccessible(true);
            fields.put(field.getName(), field);
        }
        constructor.setAccessible(true);
        this.constructor = constructor;
        ordered.stream().filter(field -> !Modifier.isPublic(field.getModifiers())).forEach(this::findAccessors);
    }

    /** Returns a field of a result, by its getter if it has one. */
    Object get(String name, Object object) {
        try {
            Method getter = getters.get(name);
            return getter == null ? fields.get(name).get(object) : getter.invoke(object);
        } catch (ReflectiveOperationException error) {
            throw new UndeclaredThrowableException(error);
        }
    }

    /** Creates an argument from the values of its fields, in their order. */
    Object createArgument(Object[] values) throws ReflectiveOperationException {
        return create(values, setters);
    }

    /** Restores an accumulator. Its fields were stored as they were, so no setter may change them again. */
    Object create(Object[] values) throws ReflectiveOperationException {
        return create(values, Collections.emptyMap());
    }

    private Object create(Object[] values, Map<String, Method> usedSetters) throws ReflectiveOperationException {
        if (constructor.getParameterCount() > 0) {
            return constructor.newInstance(values);
        }
        Object object = constructor.newInstance();
        int at = 0;
        for (Field field : fields.values()) {
            Method setter = usedSetters.get(field.getName());
            Object value = values[at++];
            if (setter == null || value == null && setter.getParameterTypes()[0].isPrimitive()) {
                field.set(object, value);
            } else {
                setter.invoke(object, value);
            }
        }
        return object;
    }

    /** Looks for the names of Java beans and of Scala. */
    private void findAccessors(Field field) {
        String name = normalized(field.getName());
        for (Method method : publicMethods(constructor.getDeclaringClass())) {
            String found = normalized(method.getName());
            Class<?>[] parameters = method.getParameterTypes();
            boolean isGetter = Arrays.asList("GET" + name, "IS" + name, name).contains(found)
                    && parameters.length == 0
                    && method.getGenericReturnType().equals(field.getGenericType());
            boolean isSetter = Arrays.asList("SET" + name, name + "$EQ", name).contains(found)
                    && parameters.length == 1
                    && JavaType.boxed(parameters[0]) == JavaType.boxed(field.getType())
                    && !Modifier.isFinal(field.getModifiers());
            boolean isOwn = !Modifier.isStatic(method.getModifiers()) && method.getDeclaringClass() != Object.class;
            if ((isGetter || isSetter) && isOwn) {
                method.setAccessible(true);
                // The order of the methods varies between runs. The name of a bean's accessor wins.
                (isGetter ? getters : setters)
                        .merge(field.getName(), method, (first, second) -> found.equals(name) ? first : second);
            }
        }
    }

    private static Method[] publicMethods(Class<?> type) {
        try {
            return type.getMethods();
        } catch (NoClassDefFoundError error) {
            // A method that is never called may name a missing class.
            System.err.println("WARN the getters and setters of " + type.getName() + " are not used: " + error);
            return new Method[0];
        }
    }

    /** Returns null unless the class has a constructor without parameters. */
    static Object createEmpty(Class<?> type) throws ReflectiveOperationException {
        Constructor<?> constructor = withoutParameters(type);
        if (constructor == null) {
            return null;
        }
        constructor.setAccessible(true);
        return constructor.newInstance();
    }

    private static Pojo inspect(Class<?> type) {
        if (Modifier.isAbstract(type.getModifiers())) {
            return null;
        }
        List<Field> all = new ArrayList<>();
        for (Class<?> owner = type; !isRoot(owner); owner = owner.getSuperclass()) {
            // The fields of Java's own classes are closed to reflection.
            if (owner.getName().matches("(java|javax|jdk|sun)\\..*")) {
                return null;
            }
            Arrays.stream(owner.getDeclaredFields())
                    .filter(field -> (field.getModifiers() & (Modifier.STATIC | Modifier.TRANSIENT)) == 0)
                    .forEach(all::add);
        }
        if (all.stream().map(Field::getName).distinct().count() < all.size()) {
            return null;
        }
        for (Constructor<?> constructor : type.getConstructors()) {
            List<Field> ordered = assignedBy(constructor, all);
            if (ordered != null) {
                return new Pojo(ordered, constructor);
            }
        }
        all.sort(Comparator.comparing(Field::getName));
        Constructor<?> plain = withoutParameters(type);
        return plain == null ? null : new Pojo(all, plain);
    }

    private static boolean isRoot(Class<?> type) {
        return type.getSuperclass() == null || type.getName().equals("java.lang.Record");
    }

    private static Constructor<?> withoutParameters(Class<?> type) {
        return Arrays.stream(type.getDeclaredConstructors())
                .filter(constructor -> constructor.getParameterCount() == 0)
                .findAny()
                .orElse(null);
    }

    /** Returns the fields in the order of the parameters, or null unless they have the same names and types. */
    private static List<Field> assignedBy(Constructor<?> constructor, List<Field> fields) {
        if (constructor.getParameterCount() != fields.size() || fields.isEmpty()) {
            return null;
        }
        List<Field> ordered = new ArrayList<>();
        for (String name : parameterNames(constructor)) {
            Class<?> type = JavaType.boxed(constructor.getParameterTypes()[ordered.size()]);
            Field field = fields.stream()
                    .filter(it -> normalized(it.getName()).equals(normalized(name)))
                    .filter(it -> JavaType.boxed(it.getType()) == type)
                    .findAny()
                    .orElse(null);
            if (field == null) {
                return null;
            }
            ordered.add(field);
        }
        return ordered.size() == fields.size() ? ordered : null;
    }

    private static List<String> parameterNames(Constructor<?> constructor) {
        Parameter[] parameters = constructor.getParameters();
        if (parameters[0].isNamePresent()) {
            return Arrays.stream(parameters).map(Parameter::getName).collect(Collectors.toList());
        }
        MethodType type = MethodType.methodType(void.class, constructor.getParameterTypes());
        return new ClassFile(constructor.getDeclaringClass()).variables
                .getOrDefault("<init>" + type.toMethodDescriptorString(), Collections.emptyList())
                .stream()
                .skip(1)
                .limit(parameters.length)
                .collect(Collectors.toList());
    }

    private static String normalized(String name) {
        return name.replace("_", "").toUpperCase(Locale.ROOT);
    }
}
