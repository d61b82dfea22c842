import { BootstrapError } from "./bootstrap-error.ts";

/** This member's data must not be used: it is corrupt or incomplete, or belongs to a removed member. */
export class LostDataError extends BootstrapError {}
