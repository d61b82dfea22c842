/** Authentication options: passwords and tokens. */
import { bool, integer, type OptionTable, text } from "../option.ts";

export const authOptions = {
  authToken: text("auth-token", {
    default: "simple",
    help: "'simple', 'jwt,pub-key=...,priv-key=...,sign-method=...', or a pre-shared token (see docs/operations/authentication.md).",
    // The value may be a pre-shared token for root.
    secret: true,
  }),
  bcryptCost: integer("bcrypt-cost", "uint", {
    default: 10,
    help: "bcrypt cost factor for password hashes, from 4 to 31. Each increment doubles the hashing time.",
  }),
  authTokenTtlSeconds: integer("auth-token-ttl", "uint", {
    unit: "seconds",
    default: 300,
    help: "Lifetime in seconds of a simple token after its last use, or of a token issued with --auth-token-persistent.",
  }),
  authTokenPersistent: bool("auth-token-persistent", {
    default: false,
    isExtension: true,
    help: "Keep auth tokens valid across restarts and changes to roles or other users. Requires JWTs (--auth-token).",
  }),
  enableAuthorization: bool("enable-authorization", {
    default: false,
    isExtension: true,
    help: "Enable authentication at startup. A generated root password is printed once or written to a file.",
  }),
  rootPasswordFile: text("root-password-file", {
    default: "",
    isExtension: true,
    help: "File containing the password for the root user that --enable-authorization creates.",
  }),
} satisfies OptionTable;
