# HTTP/1.1 on the client port, for health checks and Prometheus.
find_package(prometheus-cpp REQUIRED)
find_package(Protobuf REQUIRED)
keel_library(metrics DEPS base net node api server_log LINKS prometheus-cpp::core protobuf::libprotobuf MUTANTS)
