// The data and the rivals of schemas.py. Needs the jars of pom.xml:
//
//   broker.sh java Schemas.java ADDRESS make BYTES     writes the same orders to the topics avro and protobuf, and their schemas to _schemas
//   broker.sh java Schemas.java ADDRESS avro           prints the topic avro with Avro's JSON encoder
//   broker.sh java Schemas.java ADDRESS avro-text      prints it with toString(), which gives plain JSON
//   broker.sh java Schemas.java ADDRESS protobuf       prints the topic protobuf with Protobuf's JsonFormat

import com.fasterxml.jackson.databind.ObjectMapper;
import com.google.protobuf.DescriptorProtos.FileDescriptorProto;
import com.google.protobuf.Descriptors.Descriptor;
import com.google.protobuf.Descriptors.FileDescriptor;
import com.google.protobuf.DynamicMessage;
import com.google.protobuf.TextFormat;
import com.google.protobuf.Timestamp;
import com.google.protobuf.util.JsonFormat;
import java.io.*;
import java.math.BigInteger;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.*;
import org.apache.avro.Schema;
import org.apache.avro.generic.*;
import org.apache.avro.io.*;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class Schemas {
    static final Schema AVRO = new Schema.Parser().parse("""
            {"type":"record","name":"Order","fields":[{"name":"id","type":"string"},{"name":"customer","type":"long"},
            {"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},
            {"name":"status","type":{"type":"enum","name":"Status","symbols":["CREATED","PAID","SHIPPED"]}},
            {"name":"total","type":{"type":"bytes","logicalType":"decimal","precision":12,"scale":2}},{"name":"note","type":["null","string"]},
            {"name":"items","type":{"type":"array","items":{"type":"record","name":"Item","fields":[
              {"name":"sku","type":"string"},{"name":"quantity","type":"int"},{"name":"weight","type":"double"}]}}}]}""");

    static final String PROTO = """
            name: "order.proto" syntax: "proto3" dependency: "google/protobuf/timestamp.proto"
            message_type { name: "Order" field { name: "id" number: 1 type: TYPE_STRING } field { name: "customer" number: 2 type: TYPE_INT64 }
              field { name: "at" number: 3 type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp" }
              field { name: "status" number: 4 type: TYPE_ENUM type_name: ".Status" } field { name: "total" number: 5 type: TYPE_INT64 }
              field { name: "note" number: 6 type: TYPE_STRING }
              field { name: "items" number: 7 label: LABEL_REPEATED type: TYPE_MESSAGE type_name: ".Item" } }
            message_type { name: "Item" field { name: "sku" number: 1 type: TYPE_STRING } field { name: "quantity" number: 2 type: TYPE_INT32 }
              field { name: "weight" number: 3 type: TYPE_DOUBLE } }
            enum_type { name: "Status" value { name: "CREATED" number: 0 } value { name: "PAID" number: 1 } value { name: "SHIPPED" number: 2 } }""";

    interface Printer {
        void print(byte[] value) throws IOException;
    }

    static String address;
    static BinaryDecoder decoder;
    static GenericRecord reused;

    public static void main(String[] args) throws Exception {
        address = args[0];
        var file = TextFormat.parse(PROTO, FileDescriptorProto.class);
        Descriptor order = FileDescriptor.buildFrom(file, new FileDescriptor[] {Timestamp.getDescriptor().getFile()}).findMessageTypeByName("Order");
        var out = new BufferedOutputStream(new FileOutputStream(java.io.FileDescriptor.out), 1 << 20);
        var reader = new GenericDatumReader<GenericRecord>(AVRO, AVRO, new GenericData().setFastReaderEnabled(true));
        switch (args[1]) {
            case "make" -> make(Long.parseLong(args[2]), order);
            case "avro" -> {
                var writer = new GenericDatumWriter<GenericRecord>(AVRO);
                var encoder = EncoderFactory.get().jsonEncoder(AVRO, out);
                consume("avro", value -> writer.write(read(reader, value), encoder));
                encoder.flush();
                out.write('\n');
            }
            case "avro-text" -> consume("avro", value -> line(out, read(reader, value).toString()));
            default -> {
                var printer = JsonFormat.printer().omittingInsignificantWhitespace().alwaysPrintFieldsWithNoPresence();
                consume("protobuf", value -> line(out, printer.print(DynamicMessage.newBuilder(order).mergeFrom(value, 6, value.length - 6))));
            }
        }
        out.flush();
    }

    static GenericRecord read(GenericDatumReader<GenericRecord> reader, byte[] value) throws IOException {
        decoder = DecoderFactory.get().binaryDecoder(value, 5, value.length - 5, decoder);
        return reused = reader.read(reused, decoder);
    }

    static void line(OutputStream out, String json) throws IOException {
        out.write(json.getBytes(StandardCharsets.UTF_8));
        out.write('\n');
    }

    static void consume(String topic, Printer printer) throws IOException {
        Map<String, Object> config = Map.of("bootstrap.servers", address, "max.poll.records", 10_000, "max.partition.fetch.bytes", 8 << 20,
                "receive.buffer.bytes", -1);
        try (var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            var partitions = List.of(new TopicPartition(topic, 0));
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            for (long end = consumer.endOffsets(partitions).get(partitions.get(0)); consumer.position(partitions.get(0)) < end; ) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) printer.print(record.value());
            }
        }
    }

    static void make(long bytes, Descriptor order) throws Exception {
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", address))) {
            admin.createTopics(List.of("avro", "protobuf", "_schemas").stream().map(name -> new NewTopic(name, 1, (short) 1)).toList()).all().get();
        }
        Map<String, Object> config = Map.of("bootstrap.servers", address, "linger.ms", 100, "batch.size", 65_536);
        try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
            String binary = Base64.getEncoder().encodeToString(order.getFile().toProto().toByteArray());
            for (var schema : List.of(Map.of("id", 1, "schema", AVRO.toString()), Map.of("id", 2, "schemaType", "PROTOBUF", "schema", binary))) {
                producer.send(new ProducerRecord<>("_schemas", "{\"keytype\":\"SCHEMA\"}".getBytes(), new ObjectMapper().writeValueAsBytes(schema)));
            }
            var random = new SplittableRandom(1);
            var writer = new GenericDatumWriter<GenericRecord>(AVRO);
            for (long written = 0, at = 1_795_000_000_000L; written < bytes; at += random.nextInt(50)) {
                GenericRecord record = order(random, at);
                var avro = new ByteArrayOutputStream();
                avro.write(new byte[] {0, 0, 0, 0, 1});
                writer.write(record, EncoderFactory.get().directBinaryEncoder(avro, null));
                producer.send(new ProducerRecord<>("avro", avro.toByteArray()));
                var protobuf = new ByteArrayOutputStream();
                protobuf.write(new byte[] {0, 0, 0, 0, 2, 0});
                message(record, order).writeTo(protobuf);
                producer.send(new ProducerRecord<>("protobuf", protobuf.toByteArray()));
                written += avro.size();
            }
        }
    }

    static GenericRecord order(SplittableRandom random, long at) {
        Schema status = AVRO.getField("status").schema();
        List<GenericRecord> items = new ArrayList<>();
        for (int left = random.nextInt(1, 7); left > 0; left--) {
            items.add(record(AVRO.getField("items").schema().getElementType(), "TEA-" + random.nextInt(10_000), random.nextInt(1, 9), random.nextInt(5000) / 1000.0));
        }
        return record(AVRO, new UUID(random.nextLong(), random.nextLong()).toString(), random.nextLong(1_000_000), at,
                new GenericData.EnumSymbol(status, status.getEnumSymbols().get(random.nextInt(3))),
                ByteBuffer.wrap(BigInteger.valueOf(random.nextInt(100_000)).toByteArray()),
                random.nextBoolean() ? null : "Please leave the parcel with the neighbour at number " + random.nextInt(200), items);
    }

    static GenericRecord record(Schema schema, Object... values) {
        GenericRecord record = new GenericData.Record(schema);
        for (int i = 0; i < values.length; i++) record.put(i, values[i]);
        return record;
    }

    static DynamicMessage message(GenericRecord record, Descriptor type) {
        var message = DynamicMessage.newBuilder(type);
        for (var field : type.getFields()) {
            Object value = record.get(field.getName());
            switch (field.getName()) {
                case "items" -> ((List<?>) value).forEach(item -> message.addRepeatedField(field, message((GenericRecord) item, field.getMessageType())));
                case "at" -> message.setField(field, com.google.protobuf.util.Timestamps.fromMillis((Long) value));
                case "status" -> message.setField(field, field.getEnumType().findValueByName(value.toString()));
                case "total" -> message.setField(field, new BigInteger(((ByteBuffer) value).array()).longValue());
                default -> message.setField(field, value == null ? "" : value);
            }
        }
        return message.build();
    }
}
