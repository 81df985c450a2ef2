"""The rules that every file of the tree must follow."""
