import java.io.IOException;
import java.io.OutputStream;
import java.util.zip.ZipInputStream;

/** Reads a zip archive from stdin, verifies its files, and prints the size of each. */
public class Unzip {
    public static void main(String[] arguments) throws IOException {
        try (ZipInputStream archive = new ZipInputStream(System.in)) {
            while (archive.getNextEntry() != null) {
                System.out.println(archive.transferTo(OutputStream.nullOutputStream()));
            }
        }
    }
}
