# Layer 3: HTTP/1.1 on the client port, for health checks and Prometheus.
find_package(prometheus-cpp REQUIRED)
find_package(Protobuf REQUIRED)
keel_library(admin DEPS base net node api LINKS prometheus-cpp::core protobuf::libprotobuf MUTANTS)
