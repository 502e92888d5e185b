// An example of the docs may use these two without making them.
declare const client: import("conclave-client").Client;
declare const room: import("conclave-client").Room;
