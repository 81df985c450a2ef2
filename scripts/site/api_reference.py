"""Makes the reference of the gRPC API, as Markdown, from the .proto files and their comments."""

import html
import re
import subprocess
import tempfile

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

FOLDER = "docs/reference/grpc"
# The messages between members and to collectors of traces, and gRPC's own services.
NOT_FOR_CLIENTS = ("api/keel/peer.proto", "api/keel/otlp.proto", "api/grpc/")
Field = descriptor_pb2.FieldDescriptorProto
# Numbers of the fields of descriptor.proto, by which protoc says to what a comment belongs.
FILE_MESSAGES, FILE_ENUMS, FILE_SERVICES, FILE_SYNTAX = 4, 5, 6, 12
MESSAGE_TYPES, MESSAGE_ENUMS, MEMBERS = 3, 4, 2


def compile_protos(root):
    paths = [str(path.relative_to(root)) for path in sorted(root.glob("api/**/*.proto"))]
    with tempfile.NamedTemporaryFile() as out:
        subprocess.run(["protoc", "--include_imports", "--include_source_info", f"--descriptor_set_out={out.name}",
                        *(path for path in paths if not path.startswith(NOT_FOR_CLIENTS))], cwd=root, check=True)
        return descriptor_pb2.FileDescriptorSet.FromString(out.read()).file


def escape(comment):
    """Comments are plain text with `code`."""
    parts = comment.split("`")
    parts[::2] = [html.escape(part, quote=False).replace("*", r"\*").replace("|", r"\|") for part in parts[::2]]
    return "`".join(parts)


class Reference:
    def __init__(self, files):
        self.types = {}  # the descriptor of each message and enum by its full name, and the place of its comment
        self.comments = {}
        self.services = []
        pool = descriptor_pool.DescriptorPool()
        for file in files:
            pool.Add(file)
            for location in file.source_code_info.location:
                if text := location.leading_comments + location.trailing_comments:
                    self.comments[file.name, *location.path] = escape(text.replace("\n ", "\n").strip())
            self.add_types(f".{file.package}", file.message_type, (file.name, FILE_MESSAGES))
            self.add_types(f".{file.package}", file.enum_type, (file.name, FILE_ENUMS))
            self.services += [(file, service, (file.name, FILE_SERVICES, at)) for at, service in enumerate(file.service)]
        self.http_path = pool.FindExtensionByName("keel.api.http_path")
        factory = message_factory.MessageFactory(pool)
        self.options = (getattr(message_factory, "GetMessageClass", None) or factory.GetPrototype)(self.http_path.containing_type)

    def add_types(self, scope, types, place):
        for at, each in enumerate(types):
            name = f"{scope}.{each.name}"
            self.types[name] = (each, (*place, at))
            if isinstance(each, descriptor_pb2.DescriptorProto):
                self.add_types(name, each.nested_type, (*place, at, MESSAGE_TYPES))
                self.add_types(name, each.enum_type, (*place, at, MESSAGE_ENUMS))

    def comment(self, *place):
        return self.comments.get(place, "")

    def cell(self, *place):
        return " ".join(self.comment(*place).split())

    def describe_type(self, name, link):
        described, place = self.types[name]
        lines = [f"### {short_name(name)} {{#{name[1:]}}}", self.comment(*place)]
        if isinstance(described, descriptor_pb2.EnumDescriptorProto):
            rows = [f"| `{value.name}` | {value.number} | {self.cell(*place, MEMBERS, at)} |"
                    for at, value in enumerate(described.value)]
            return [*lines, "\n".join(["| value | number | meaning |", "|---|---|---|", *rows])]
        rows = []
        for at, field in enumerate(described.field):
            kind = link(field.type_name) if field.type_name else Field.Type.Name(field.type).removeprefix("TYPE_").lower()
            if field.label == Field.LABEL_REPEATED:
                kind = f"repeated {kind}"
            if field.HasField("oneof_index") and not field.proto3_optional:
                kind += f" (one of `{described.oneof_decl[field.oneof_index].name}`)"
            rows.append(f"| `{field.name}` | {kind} | {field.number} | {self.cell(*place, MEMBERS, at)} |")
        return [*lines, "\n".join(["| field | type | number | meaning |", "|---|---|---|---|", *rows]) if rows else "No fields."]

    def describe_service(self, file, service, place):
        """Returns a page with the methods of the service, and with all types that they use."""
        used = []

        def link(name):
            if name not in used:
                used.append(name)
            return f"[{short_name(name)}](#{name[1:]})"

        parts = [f"# {title_of(file, service)}", f"The service `{file.package}.{service.name}`, from `{file.name}`.",
                 self.comment(file.name, FILE_SYNTAX), self.comment(*place), "## Methods"]
        for at, method in enumerate(service.method):
            paths = self.options.FromString(method.options.SerializeToString()).Extensions[self.http_path]
            facts = [f"- Request: {'a stream of ' * method.client_streaming}{link(method.input_type)}",
                     f"- Reply: {'a stream of ' * method.server_streaming}{link(method.output_type)}",
                     *(f"- [JSON](../api.md#json-over-http): `POST {path}`" for path in paths)]
            parts += [f"### {method.name}", self.comment(*place, MEMBERS, at), "\n".join(facts)]
        parts.append("## Messages")
        for name in used:  # grows meanwhile
            parts += self.describe_type(name, link)
        return "\n\n".join(part for part in parts if part) + "\n"


def title_of(file, service):
    """etcd and Keel both have a service named KV."""
    return "Keel KV" if (file.package, service.name) == ("keel.api", "KV") else service.name


def short_name(name):
    """Removes the package, whose parts begin with a lower-case letter."""
    return re.sub(r"^(\.[a-z]\w*)*\.", "", name)


def make_pages(root):
    """Returns the text of a page for each service by its path, etcd's services first."""
    reference = Reference(compile_protos(root))
    services = sorted(reference.services, key=lambda each: (each[0].package.startswith("keel"), each[1].name != "KV", each[1].name))
    return {f"{FOLDER}/{title_of(file, service).lower().replace(' ', '_')}.md": reference.describe_service(file, service, place)
            for file, service, place in services}
