package keel.client;

import java.util.List;
import java.util.Optional;

/**
 * The result of a {@link Query}.
 *
 * @param rows the rows, in the order of the query
 * @param cursor the argument of {@link Query#after} for the next page, unless this is the last one;
 *     it can be part of a URL
 * @param <T> the type of the table's rows
 */
public record RowPage<T>(List<Row<T>> rows, Optional<String> cursor) {}
