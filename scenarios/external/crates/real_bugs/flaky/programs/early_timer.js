// By the wall clock, a timer of Node can fire a millisecond early. After github.com/zulip/zulip-mobile/issues/4010.
const start = Date.now();
setTimeout(() => process.exit(Date.now() - start >= (process.argv[2] ? 0 : 10) ? 0 : 1), 10);
