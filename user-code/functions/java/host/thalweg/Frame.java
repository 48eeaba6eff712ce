package thalweg;

import static java.nio.ByteOrder.LITTLE_ENDIAN;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.DataInputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.List;

/** A request or a response: parts that are taken in the order of adding. user-code/subprocess/src/frame.rs has the format. */
final class Frame {
    private final ArrayDeque<ByteBuffer> parts = new ArrayDeque<>();

    static Frame read(DataInputStream from) throws IOException {
        long[] lengths = new long[(int) Long.reverseBytes(from.readLong())];
        for (int at = 0; at < lengths.length; at++) {
            lengths[at] = Long.reverseBytes(from.readLong());
        }
        Frame frame = new Frame();
        for (long length : lengths) {
            byte[] part = new byte[(int) length];
            from.readFully(part);
            frame.add(part, part.length);
        }
        return frame;
    }

    void write(OutputStream to) throws IOException {
        ByteBuffer header = ByteBuffer.allocate(8 + 8 * parts.size()).order(LITTLE_ENDIAN).putLong(parts.size());
        parts.forEach(part -> header.putLong(part.limit()));
        to.write(header.array());
        for (ByteBuffer part : parts) {
            to.write(part.array(), 0, part.limit());
        }
        to.flush();
    }

    Frame add(byte[] bytes, int length) {
        parts.add(ByteBuffer.wrap(bytes, 0, length).order(LITTLE_ENDIAN));
        return this;
    }

    /** Adds a text, a number or a truth value as text. */
    Frame add(Object value) {
        byte[] bytes = value.toString().getBytes(UTF_8);
        return add(bytes, bytes.length);
    }

    Frame addTexts(List<String> texts) {
        add(texts.size());
        texts.forEach(this::add);
        return this;
    }

    ByteBuffer bytes() {
        return parts.remove();
    }

    String text() {
        return new String(bytes().array(), UTF_8);
    }

    int number() {
        return Integer.parseInt(text());
    }

    List<String> texts() {
        List<String> texts = new ArrayList<>();
        for (int left = number(); left > 0; left--) {
            texts.add(text());
        }
        return texts;
    }
}
