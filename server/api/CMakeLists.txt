# Layer 3: the client API of one member, over any transport.
keel_library(server_api DEPS api_translate auth config node net net_services api backup etcd_files
             EXCLUDE errors.cc translate.cc MUTANTS)
# A restore translates the requests in etcd's log too.
keel_library(api_translate DEPS node api SOURCES errors.cc translate.cc MUTANTS)
