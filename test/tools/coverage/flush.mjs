/**
 * Loaded into every process and worker thread of a coverage run. Node writes the counts at exit, so a server
 * that a test kills would otherwise leave none. This file is JavaScript, because tests also start the older
 * Node that may be on PATH.
 */
import { takeCoverage } from "node:v8";

const flushIntervalMs = 500;

setInterval(takeCoverage, flushIntervalMs).unref();
