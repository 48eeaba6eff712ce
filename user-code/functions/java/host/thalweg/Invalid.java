package thalweg;

/** A fault that a restart would meet again, such as a missing class or a result of the wrong type. */
final class Invalid extends RuntimeException {
    private static final long serialVersionUID = 1;

    Invalid(String format, Object... values) {
        super(String.format(format, values));
    }

    /** Returns the same fault with its place, such as a method, before the message. */
    Invalid in(String place) {
        return new Invalid("%s: %s", place, getMessage());
    }
}
