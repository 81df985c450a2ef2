export const profile = null; // keelctl console logs in itself, and replaces this file with one that exports { user, token }
