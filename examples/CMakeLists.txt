# Programs from which a user can start.
add_subdirectory(shop)
