import java.io.ByteArrayOutputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HexFormat;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.io.DecoderFactory;
import org.apache.avro.io.EncoderFactory;

/**
 * Each line of the given file has a writer's schema, a reader's schema and a payload in hexadecimal, separated by tabs.
 * Prints the value that the reader gets, encoded in the reader's schema, or "-" if Java fails.
 */
public class Resolve {
    public static void main(String[] arguments) throws Exception {
        for (String line : Files.readAllLines(Path.of(arguments[0]))) {
            String[] cells = line.split("\t");
            try {
                Schema reader = parse(cells[1]);
                var decoder = DecoderFactory.get().binaryDecoder(HexFormat.of().parseHex(cells[2]), null);
                Object value = new GenericDatumReader<>(parse(cells[0]), reader).read(null, decoder);
                var bytes = new ByteArrayOutputStream();
                new GenericDatumWriter<>(reader).write(value, EncoderFactory.get().directBinaryEncoder(bytes, null));
                System.out.println(HexFormat.of().formatHex(bytes.toByteArray()));
            } catch (Exception failure) {
                System.out.println("-");
            }
        }
    }

    /** Confluent's deserializer doesn't validate defaults either. */
    static Schema parse(String text) {
        return new Schema.Parser().setValidateDefaults(false).parse(text);
    }
}
