# The client API of one member, over any transport.
keel_library(server_api
             DEPS api_translate server_log auth releases node net net_services api otlp_api backup etcd_files
             EXCLUDE translate/errors.cc translate/table_messages.cc translate/translate.cc MUTANTS)
# A restore translates the requests in etcd's log too.
keel_library(api_translate DEPS node api errors
             SOURCES translate/errors.cc translate/table_messages.cc translate/translate.cc MUTANTS)
