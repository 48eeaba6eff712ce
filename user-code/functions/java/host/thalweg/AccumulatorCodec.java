package thalweg;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.Externalizable;
import java.io.IOException;
import java.io.InvalidClassException;
import java.io.NotSerializableException;
import java.io.ObjectInputStream;
import java.io.ObjectOutputStream;
import java.io.ObjectStreamClass;
import java.lang.reflect.Array;
import java.lang.reflect.Field;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.LinkedList;
import java.util.List;
import java.util.Map;
import org.apache.flink.table.data.StringData;
import org.apache.flink.types.Row;

/**
 * Turns accumulators into bytes and back. Each value starts with a tag. A POJO is stored with the names of its
 * fields, so its class may gain and lose fields.
 *
 * <p>The bytes go into savepoints: never change what a tag means.
 */
final class AccumulatorCodec {
    private static final List<Class<?>> COLLECTIONS =
            Arrays.asList(ArrayList.class, LinkedList.class, HashSet.class, LinkedHashSet.class);
    private static final List<Class<?>> MAPS = Arrays.asList(HashMap.class, LinkedHashMap.class);

    private final ClassLoader loader;
    private final Map<String, Class<?>> classes = new HashMap<>();
    private final Map<Class<?>, Boolean> serializesItself = new HashMap<>();

    AccumulatorCodec(ClassLoader loader) {
        this.loader = loader;
    }

    byte[] encode(Object accumulator) throws IOException, ReflectiveOperationException {
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        try {
            write(new DataOutputStream(bytes), accumulator);
        } catch (NotSerializableException error) {
            throw new Invalid(
                    "its accumulator holds a `%s`, which cannot be stored; make that class a POJO or `Serializable`",
                    error.getMessage());
        } catch (StackOverflowError error) {
            throw new Invalid("its accumulator cannot be stored, because it contains itself or is nested too deep");
        }
        return bytes.toByteArray();
    }

    Object decode(byte[] bytes) throws IOException, ReflectiveOperationException {
        try {
            return read(new DataInputStream(new ByteArrayInputStream(bytes)));
        } catch (ClassNotFoundException | InvalidClassException | IllegalArgumentException error) {
            throw new Invalid("a stored accumulator does not fit the classes in the jar: %s", error);
        }
    }

    private void write(DataOutputStream out, Object value) throws IOException, ReflectiveOperationException {
        if (value == null) {
            out.write('0');
        } else if (value instanceof Long) {
            tagged(out, 'J').writeLong((Long) value);
        } else if (value instanceof Integer) {
            tagged(out, 'I').writeInt((Integer) value);
        } else if (value instanceof Double) {
            tagged(out, 'D').writeDouble((Double) value);
        } else if (value instanceof Float) {
            tagged(out, 'F').writeFloat((Float) value);
        } else if (value instanceof Short) {
            tagged(out, 'S').writeShort((Short) value);
        } else if (value instanceof Byte) {
            tagged(out, 'B').writeByte((Byte) value);
        } else if (value instanceof Boolean) {
            tagged(out, 'Z').writeBoolean((Boolean) value);
        } else if (value instanceof String) {
            writeBytes(tagged(out, 's'), ((String) value).getBytes(UTF_8));
        } else if (value instanceof StringData) {
            writeBytes(tagged(out, 'u'), ((StringData) value).toBytes());
        } else if (value instanceof byte[]) {
            writeBytes(tagged(out, 'b'), (byte[]) value);
        } else if (value instanceof BigDecimal) {
            writeBytes(tagged(out, 'd'), ((BigDecimal) value).unscaledValue().toByteArray());
            out.writeInt(((BigDecimal) value).scale());
        } else {
            writeComposite(out, value);
        }
    }

    private void writeComposite(DataOutputStream out, Object value) throws IOException, ReflectiveOperationException {
        Class<?> type = value.getClass();
        if (type.isArray()) {
            writeHead(out, 'a', type, Array.getLength(value));
            for (int at = 0; at < Array.getLength(value); at++) {
                write(out, Array.get(value, at));
            }
        } else if (COLLECTIONS.contains(type)) {
            writeHead(out, 'c', type, ((Collection<?>) value).size());
            for (Object element : (Collection<?>) value) {
                write(out, element);
            }
        } else if (MAPS.contains(type)) {
            writeHead(out, 'm', type, ((Map<?, ?>) value).size());
            for (Map.Entry<?, ?> entry : ((Map<?, ?>) value).entrySet()) {
                write(out, entry.getKey());
                write(out, entry.getValue());
            }
        } else if (value instanceof Row && ((Row) value).getFieldNames(true) == null) {
            Row row = (Row) value;
            tagged(out, 'r').writeInt(row.getArity());
            for (int at = 0; at < row.getArity(); at++) {
                write(out, row.getField(at));
            }
        } else if (Pojo.of(type) != null && !serializesItself.computeIfAbsent(type, this::hasOwnFormat)) {
            Collection<Field> fields = Pojo.of(type).fields.values();
            writeHead(out, 'p', type, fields.size());
            for (Field field : fields) {
                out.writeUTF(field.getName());
                write(out, field.get(value));
            }
        } else {
            ByteArrayOutputStream bytes = new ByteArrayOutputStream();
            try (ObjectOutputStream objects = new ObjectOutputStream(bytes)) {
                objects.writeObject(value);
            }
            writeBytes(tagged(out, 'j'), bytes.toByteArray());
        }
    }

    /** Such a class may keep its content in transient fields. */
    private boolean hasOwnFormat(Class<?> type) {
        return Externalizable.class.isAssignableFrom(type) || Overload.hierarchy(type).stream()
                .map(ClassFile::new)
                .anyMatch(file -> file.declares("writeObject(") || file.declares("writeReplace("));
    }

    private Object read(DataInputStream in) throws IOException, ReflectiveOperationException {
        int tag = in.readByte();
        switch (tag) {
            case '0':
                return null;
            case 'J':
                return in.readLong();
            case 'I':
                return in.readInt();
            case 'D':
                return in.readDouble();
            case 'F':
                return in.readFloat();
            case 'S':
                return in.readShort();
            case 'B':
                return in.readByte();
            case 'Z':
                return in.readBoolean();
            case 's':
                return new String(readBytes(in), UTF_8);
            case 'u':
                return StringData.fromBytes(readBytes(in));
            case 'b':
                return readBytes(in);
            case 'd':
                return new BigDecimal(new BigInteger(readBytes(in)), in.readInt());
            case 'a':
                return readArray(in, readClass(in), in.readInt());
            case 'c':
                return readClass(in).getConstructor(Collection.class).newInstance(Arrays.asList(readValues(in)));
            case 'm':
                return readMap(in, readClass(in), in.readInt());
            case 'r':
                return Row.of(readValues(in));
            case 'p':
                return readPojo(in, readClass(in), in.readInt());
            case 'j':
                return readSerialized(readBytes(in));
            default:
                throw new Invalid("a stored accumulator is damaged, or from a later release");
        }
    }

    private Object[] readValues(DataInputStream in) throws IOException, ReflectiveOperationException {
        return (Object[]) readArray(in, Object[].class, in.readInt());
    }

    private Object readArray(DataInputStream in, Class<?> type, int length)
            throws IOException, ReflectiveOperationException {
        Object array = Array.newInstance(type.getComponentType(), length);
        for (int at = 0; at < length; at++) {
            Array.set(array, at, read(in));
        }
        return array;
    }

    private Object readMap(DataInputStream in, Class<?> type, int size)
            throws IOException, ReflectiveOperationException {
        Map<Object, Object> map = type == HashMap.class ? new HashMap<>() : new LinkedHashMap<>();
        for (int at = 0; at < size; at++) {
            map.put(read(in), read(in));
        }
        return map;
    }

    private Object readPojo(DataInputStream in, Class<?> type, int size)
            throws IOException, ReflectiveOperationException {
        Map<String, Object> stored = new HashMap<>();
        for (int at = 0; at < size; at++) {
            stored.put(in.readUTF(), read(in));
        }
        Pojo pojo = Pojo.of(type);
        if (pojo == null) {
            throw new InvalidClassException(type.getName(), "it is no POJO");
        }
        // A new field has the value that the constructor gives it.
        Object defaults = stored.keySet().containsAll(pojo.fields.keySet()) ? null : Pojo.createEmpty(type);
        List<Object> values = new ArrayList<>();
        for (Field field : pojo.fields.values()) {
            boolean isNew = defaults != null && !stored.containsKey(field.getName());
            values.add(isNew ? field.get(defaults) : stored.get(field.getName()));
        }
        return pojo.create(values.toArray());
    }

    private Object readSerialized(byte[] bytes) throws IOException, ClassNotFoundException {
        try (ObjectInputStream objects = new ObjectInputStream(new ByteArrayInputStream(bytes)) {
            @Override
            protected Class<?> resolveClass(ObjectStreamClass stored) throws ClassNotFoundException {
                return Class.forName(stored.getName(), false, loader);
            }
        }) {
            return objects.readObject();
        }
    }

    private Class<?> readClass(DataInputStream in) throws IOException, ClassNotFoundException {
        String name = in.readUTF();
        if (!classes.containsKey(name)) {
            classes.put(name, Class.forName(name, false, loader));
        }
        return classes.get(name);
    }

    private static DataOutputStream tagged(DataOutputStream out, char tag) throws IOException {
        out.write(tag);
        return out;
    }

    private static void writeHead(DataOutputStream out, char tag, Class<?> type, int size) throws IOException {
        tagged(out, tag).writeUTF(type.getName());
        out.writeInt(size);
    }

    private static void writeBytes(DataOutputStream out, byte[] bytes) throws IOException {
        out.writeInt(bytes.length);
        out.write(bytes);
    }

    private static byte[] readBytes(DataInputStream in) throws IOException {
        byte[] bytes = new byte[in.readInt()];
        in.readFully(bytes);
        return bytes;
    }
}
