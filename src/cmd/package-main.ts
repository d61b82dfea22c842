/**
 * The entry point of the npm package's commands. It loads the library first, so that the bundler keeps the
 * library in a few files. Cut into the parts that each command needs, it takes Node much longer to load.
 */
import "../embed/index.ts";
import "../embed/server-code.ts";

// With a top-level `await`, the bundler cuts the library again.
void import("./main.ts");
