/** Stateless request validation, which etcd also performs before it proposes a request. */

import { errors } from "../../../codec/errors/table.ts";
import type { DeleteRangeRequest, PutRequest, RangeRequest } from "../../../codec/kv.ts";
import { SortOrder, SortTarget } from "../../../codec/kv.ts";
import { noLease } from "../../../lib/ids.ts";

/** The largest values of the two enums. Every value from 0 up to these is defined. */
const lastSortOrder = SortOrder.descend;
const lastSortTarget = SortTarget.value;

/**
 * Validates a range request.
 * @throws EtcdError ErrEmptyKey or ErrInvalidSortOption.
 */
export function checkRange(request: RangeRequest): void {
  if (request.key.length === 0) throw errors.emptyKey();
  const { sortOrder, sortTarget } = request;
  if (!(sortOrder >= 0 && sortOrder <= lastSortOrder)) throw errors.invalidSortOption();
  if (!(sortTarget >= 0 && sortTarget <= lastSortTarget)) throw errors.invalidSortOption();
}

/**
 * Like `checkRange`, but also rejects what RangeStream does not support: any order but ascending by key, and
 * revision filters.
 */
export function checkRangeStream(request: RangeRequest): void {
  checkRange(request);
  const { sortOrder, sortTarget } = request;
  const keyOrder = sortTarget === SortTarget.key && sortOrder === SortOrder.ascend;
  if (sortOrder !== SortOrder.none && !keyOrder) throw errors.rangeStreamSort();
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  if (minModRevision !== 0 || maxModRevision !== 0 || minCreateRevision !== 0 || maxCreateRevision !== 0) {
    throw errors.rangeStreamFilter();
  }
}

/**
 * Validates a put request.
 * @throws EtcdError ErrEmptyKey, ErrValueProvided or ErrLeaseProvided.
 */
export function checkPutRequest(request: PutRequest): void {
  if (request.key.length === 0) throw errors.emptyKey();
  if (request.ignoreValue && request.value.length !== 0) throw errors.valueProvided();
  if (request.ignoreLease && request.lease !== noLease) throw errors.leaseProvided();
}

/**
 * Validates a delete request.
 * @throws EtcdError ErrEmptyKey.
 */
export function checkDeleteRange(request: DeleteRangeRequest): void {
  if (request.key.length === 0) throw errors.emptyKey();
}
