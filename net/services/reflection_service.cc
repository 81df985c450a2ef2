#include "net/services/reflection_service.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "api/grpc/reflection/v1/reflection.pb.h"
#include "api/grpc/reflection/v1alpha/reflection.pb.h"
#include "base/check.h"
#include "net/services/proto_call.h"

namespace keel::net {

using google::protobuf::DescriptorPool;
using google::protobuf::FieldDescriptor;
using google::protobuf::FileDescriptor;
using grpc::reflection::v1::ServerReflectionRequest;
using grpc::reflection::v1::ServerReflectionResponse;

namespace {

// Protobuf looks up a name in a time that is quadratic in its dots. No real name is nearly so long.
constexpr size_t kQueryBytesMax = 1'024;

const DescriptorPool& Pool() { return *DescriptorPool::generated_pool(); }

// Encoding a file takes far longer than sending it, and anybody may ask for it.
const std::string& EncodeFile(const FileDescriptor* file) {
  thread_local std::map<const FileDescriptor*, std::string> encoded;
  const auto [found, is_new] = encoded.try_emplace(file);
  if (is_new) {
    google::protobuf::FileDescriptorProto proto;
    file->CopyTo(&proto);
    found->second = proto.SerializeAsString();
  }
  return found->second;
}

class Conversation final : public CallHandler {
 public:
  Conversation(const MethodTable* table, ServerCall call) : table_(table), call_(call) {}

  Flow OnMessage(std::string_view bytes) override {
    if (bytes.size() > kQueryBytesMax) {
      call_.Finish(InvalidArgument("a reflection request may have at most " +
                                   std::to_string(kQueryBytesMax) + " bytes"));
      return Flow::kMore;
    }
    const Result<ServerReflectionRequest> request = ParseMessage<ServerReflectionRequest>(bytes);
    if (!request.ok()) {
      call_.Finish(request.status());
      return Flow::kMore;
    }
    const WriteResult result = call_.Write(SerializeMessage(Answer(*request)));
    // Pause when the queue is full: a response is short, and at most one exceeds the bound.
    return result == WriteResult::kMore ? Flow::kMore : Flow::kPause;
  }
  void OnHalfClose() override { call_.Finish(Status()); }
  void OnWritable() override { call_.ResumeReads(); }

 private:
  ServerReflectionResponse Answer(const ServerReflectionRequest& request) {
    ServerReflectionResponse response;
    response.set_valid_host(request.host());
    *response.mutable_original_request() = request;
    switch (request.message_request_case()) {
      case ServerReflectionRequest::kFileByFilename:
        GiveFile(Pool().FindFileByName(request.file_by_filename()), &response);
        break;
      case ServerReflectionRequest::kFileContainingSymbol:
        GiveFile(Pool().FindFileContainingSymbol(request.file_containing_symbol()), &response);
        break;
      case ServerReflectionRequest::kFileContainingExtension:
        GiveFile(FileOfExtension(request), &response);
        break;
      case ServerReflectionRequest::kAllExtensionNumbersOfType:
        GiveExtensions(request.all_extension_numbers_of_type(), &response);
        break;
      case ServerReflectionRequest::kListServices:
        for (const std::string& name : table_->Services()) {
          response.mutable_list_services_response()->add_service()->set_name(name);
        }
        break;
      case ServerReflectionRequest::MESSAGE_REQUEST_NOT_SET:
        Fail(InvalidArgument("the request contains no query"), &response);
    }
    return response;
  }

  static void Fail(const Status& status, ServerReflectionResponse* response) {
    response->mutable_error_response()->set_error_code(static_cast<int>(status.code()));
    response->mutable_error_response()->set_error_message(std::string(status.message()));
  }

  static const FileDescriptor* FileOfExtension(const ServerReflectionRequest& request) {
    const auto& wanted = request.file_containing_extension();
    const auto* type = Pool().FindMessageTypeByName(wanted.containing_type());
    if (type == nullptr) return nullptr;
    const auto* extension = Pool().FindExtensionByNumber(type, wanted.extension_number());
    return extension == nullptr ? nullptr : extension->file();
  }

  static void GiveExtensions(const std::string& name, ServerReflectionResponse* response) {
    const auto* type = Pool().FindMessageTypeByName(name);
    if (type == nullptr) return Fail(NotFound("unknown message"), response);
    std::vector<const FieldDescriptor*> extensions;
    Pool().FindAllExtensions(type, &extensions);
    auto* answer = response->mutable_all_extension_numbers_response();
    answer->set_base_type_name(name);
    for (const FieldDescriptor* extension : extensions) {
      answer->add_extension_number(extension->number());
    }
  }

  // Adds the file and all its imports. Imports that were sent earlier in this conversation are left
  // out.
  void GiveFile(const FileDescriptor* file, ServerReflectionResponse* response) {
    if (file == nullptr) return Fail(NotFound("no such file or symbol"), response);
    auto* answer = response->mutable_file_descriptor_response();
    std::vector<const FileDescriptor*> waiting = {file};
    sent_.erase(file);
    while (!waiting.empty()) {
      const FileDescriptor* next = waiting.back();
      waiting.pop_back();
      if (!sent_.insert(next).second) continue;
      answer->add_file_descriptor_proto(EncodeFile(next));
      for (int i = 0; i < next->dependency_count(); ++i) waiting.push_back(next->dependency(i));
    }
  }

  const MethodTable* table_;
  ServerCall call_;
  std::set<const FileDescriptor*> sent_;
};

}  // namespace

void AddReflection(MethodTable* table) {
  // Using the descriptor makes the linker keep the v1alpha description.
  KEEL_CHECK(grpc::reflection::v1alpha::ServerReflectionRequest::descriptor() != nullptr);
  for (const char* path : {"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
                           "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo"}) {
    table->AddStreaming(path, [table](ServerCall call, const CallContext&) {
      return std::make_unique<Conversation>(table, call);
    });
  }
}

}  // namespace keel::net
