CREATE TABLE chats (id TEXT PRIMARY KEY, owner TEXT);
CREATE TABLE messages (chat TEXT, id TEXT, json TEXT, created_at BIGINT, PRIMARY KEY (chat, id));
