import { fieldDecorator, PROJECTION_METADATA } from './worker-metadata.js';

/**
 * Marks a field that holds a `Projection`. The class needs what `retryCalls` needs.
 *
 * @param options `name` is the name under which the projection's progress is saved, and defaults to the field's. After
 * you remove a projection, list that name in `removedFields`.
 */
export function SwarmProjection(options: { readonly name?: string | undefined } = {}): PropertyDecorator {
  return fieldDecorator(PROJECTION_METADATA, { options });
}
