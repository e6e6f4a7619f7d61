// Writes records with Apicurio's serializers, which register their schemas: java -cp 'JARS/*' Serialize.java URL
// Each line has a topic, a value and its headers in Base64, the JSON that Avro's own encoder prints, and the expected plain JSON.

import com.fasterxml.jackson.databind.ObjectMapper;
import com.google.protobuf.DescriptorProtos.*;
import com.google.protobuf.Descriptors;
import com.google.protobuf.DynamicMessage;
import io.apicurio.registry.serde.avro.AvroKafkaSerializer;
import io.apicurio.registry.serde.protobuf.ProtobufKafkaSerializer;
import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.*;
import org.apache.avro.Schema;
import org.apache.avro.generic.*;
import org.apache.avro.io.EncoderFactory;
import org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.kafka.common.serialization.Serializer;

public class Serialize {
    static final String FIELDS = """
            {"name":"id","type":"string"},{"name":"count","type":["null","long"]},{"name":"ratio","type":"float"},
            {"name":"total","type":["null",{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}]},
            {"name":"state","type":["null",{"type":"enum","name":"State","symbols":["NEW","PAID"]}]}""";

    public static void main(String[] args) throws Exception {
        // Each way registers both versions again, so that global ids and content ids differ. Deserialize.java reads the same names.
        for (String way : List.of("header", "prefix", "short-content", "content-header", "short")) {
            avro(configured(new AvroKafkaSerializer<>(), args[0], way), "avro-" + way, "", "");
            avro(configured(new AvroKafkaSerializer<>(), args[0], way), "avro-" + way, ",{\"name\":\"big\",\"type\":\"double\"}", ",\"big\":1e21");
            protobuf(configured(new ProtobufKafkaSerializer<>(), args[0], way), "proto-" + way);
        }
        System.exit(0);
    }

    static <T> Serializer<T> configured(Serializer<T> serializer, String url, String way) {
        var options = new HashMap<>(Map.of("apicurio.registry.url", url, "apicurio.registry.auto-register", "true"));
        options.put("apicurio.registry.headers.enabled", String.valueOf(way.contains("header")));
        if (way.contains("content")) options.put("apicurio.registry.use-id", "contentId");
        if (way.contains("short")) options.put("apicurio.registry.id-handler", "io.apicurio.registry.serde.Legacy4ByteIdHandler");
        serializer.configure(options, false);
        return serializer;
    }

    static void avro(Serializer<GenericRecord> serializer, String artifact, String moreFields, String moreJson) throws Exception {
        Schema schema = new Schema.Parser().parse("{\"type\":\"record\",\"name\":\"shop.Order\",\"fields\":[" + FIELDS + moreFields + "]}");
        GenericRecord order = new GenericData.Record(schema);
        order.put("id", "é\b\u001b\"");
        order.put("count", 3L);
        order.put("ratio", 1.5e-5f);
        order.put("total", ByteBuffer.wrap(new byte[] {-1, 0x6a}));
        order.put("state", new GenericData.EnumSymbol(schema.getField("state").schema().getTypes().get(1), "PAID"));
        if (!moreFields.isEmpty()) order.put("big", 1e21);
        var tagged = new ByteArrayOutputStream();
        var encoder = EncoderFactory.get().jsonEncoder(schema, tagged);
        new GenericDatumWriter<>(schema).write(order, encoder);
        encoder.flush();
        String plain = "{\"id\":\"é\\b\\u001b\\\"\",\"count\":3,\"ratio\":1.5e-5,\"total\":\"-1.50\",\"state\":\"PAID\"" + moreJson + "}";
        print(serializer, artifact, order, tagged.toString(StandardCharsets.UTF_8), plain);
    }

    static void protobuf(Serializer<DynamicMessage> serializer, String artifact) throws Exception {
        var file = FileDescriptorProto.newBuilder().setName("shop.proto").setPackage("shop").setSyntax("proto3");
        for (String name : List.of("First", "Second")) {
            var field = FieldDescriptorProto.newBuilder().setName(name.toLowerCase()).setNumber(1).setType(FieldDescriptorProto.Type.TYPE_STRING);
            file.addMessageType(DescriptorProto.newBuilder().setName(name).addField(field));
        }
        var second = Descriptors.FileDescriptor.buildFrom(file.build(), new Descriptors.FileDescriptor[0]).findMessageTypeByName("Second");
        var message = DynamicMessage.newBuilder(second).setField(second.findFieldByNumber(1), "b").build();
        print(serializer, artifact, message, "{\"second\":\"b\"}", "{\"second\":\"b\"}");
    }

    static <T> void print(Serializer<T> serializer, String artifact, T value, String tagged, String plain) throws Exception {
        var headers = new RecordHeaders();
        byte[] bytes = serializer.serialize(artifact, headers, value);
        var pairs = Arrays.stream(headers.toArray()).map(header -> List.of(header.key(), header.value())).toList();
        System.out.write(new ObjectMapper().writeValueAsBytes(Map.of("topic", artifact, "value", bytes, "headers", pairs, "tagged", tagged, "plain", plain)));
        System.out.println();
    }
}
