// A test sleeps instead of waiting for a read. After github.com/opral/inlang-message-sdk/issues/98.
let text;
const read = require("fs").promises.readFile(__filename).then((content) => (text = content));
const sleep = new Promise((resolve) => setTimeout(resolve, 50));
(process.argv[2] ? read : sleep).then(() => process.exit(text ? 0 : 1));
