package thalweg;

import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.channels.FileChannel;

/** The row that is being processed, in a file that the worker watches. It is -1 between rows. */
final class Progress {
    private final ByteBuffer number;

    Progress() throws IOException {
        try (RandomAccessFile file = new RandomAccessFile(System.getenv("THALWEG_PROGRESS"), "rw")) {
            number = file.getChannel().map(FileChannel.MapMode.READ_WRITE, 0, 8).order(ByteOrder.nativeOrder());
        }
    }

    void set(int row) {
        number.putLong(0, row);
    }

    long get() {
        return number.getLong(0);
    }
}
