# Programs from which a user can start or learn.
add_subdirectory(shop)
add_subdirectory(bugs)
